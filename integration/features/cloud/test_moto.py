"""The EC2 client against moto, which checks each request's format, its signature, and its action against the printed policy."""

import json

import pytest

from lab import wait_until
from support.moto_aws import Moto


@pytest.mark.slow
def test_moto_accepts_every_kind_of_request_with_the_printed_policy(in_cloud):
    section = {"endpoint": '"http://192.0.2.202:5000"', "credentials": "file:aws.credentials"}
    cluster = in_cloud("aws", nodes=1, backends=0, start=False, section=section)
    agent, moto = cluster["n1"], Moto(cluster.cloud.router)

    def ec2(operation, **parameters):
        return moto.call("ec2", operation, **parameters)

    vpc = ec2("create_vpc", CidrBlock="192.0.2.0/24")["Vpc"]["VpcId"]
    subnet = ec2("create_subnet", VpcId=vpc, CidrBlock="192.0.2.0/24")["Subnet"]["SubnetId"]
    own, other = (ec2("create_network_interface", SubnetId=subnet, PrivateIpAddress=address)["NetworkInterface"]["NetworkInterfaceId"]
                  for address in (agent.host.address, "192.0.2.99"))
    ec2("modify_network_interface_attribute", NetworkInterfaceId=own, SourceDestCheck={"Value": False})
    allocation = ec2("allocate_address", Domain="vpc", Address=cluster.vip)["AllocationId"]
    ec2("associate_address", AllocationId=allocation, NetworkInterfaceId=other)
    tables = [ec2("create_route_table", VpcId=vpc)["RouteTable"]["RouteTableId"] for _ in range(2)]
    ec2("create_route", RouteTableId=tables[0], DestinationCidrBlock="198.51.100.5/32", NetworkInterfaceId=other)
    agent.write(cluster.configuration(vips=[
        "  app: {addresses: [192.0.2.100/24], reach: private_ip}",
        f"  db: {{addresses: [198.51.100.5/32], reach: {{route_tables: [{', '.join(tables)}]}}}}"]))

    policy = json.loads(agent.afloat("cloud", "setup", "--policy", "--config", agent.configuration).stdout)
    # moto knows no resource names for EC2.
    policy["Statement"][1]["Resource"] = "*"
    key = moto.credentials("afloat", policy, temporary=True)
    cluster.save("aws.credentials", key.replace("aws_secret_access_key = ", "aws_secret_access_key = x"))
    cluster.start()
    wait_until(lambda: "AuthFailure" in agent.afloat("status").stdout, 60, "the refusal of a wrong signature", every=0.2)

    cluster.save("aws.credentials", key)
    wait_until(lambda: {vip["name"] for vip in agent.query("vips") if vip["reach"]["confirmed"]} >= {"web", "db"}, 90, "moves", every=0.2)
    assert ec2("describe_addresses")["Addresses"][0]["NetworkInterfaceId"] == own
    for table in ec2("describe_route_tables", RouteTableIds=tables)["RouteTables"]:
        assert [route["NetworkInterfaceId"] for route in table["Routes"] if route["DestinationCidrBlock"] == "198.51.100.5/32"] == [own]
    # moto's filter ignores secondary addresses, so the agent cannot confirm this one.
    wait_until(lambda: "192.0.2.100" in str(ec2("describe_network_interfaces", NetworkInterfaceIds=[own])), 60, "the private address")
    assert cluster.cloud.metadata_calls == []
