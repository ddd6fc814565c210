"""The lab's cloud with the APIs of Hetzner and of DigitalOcean. Their server errors quote the token, as a careless proxy might."""

import ipaddress
import time
from typing import Any

from .cloud import Cloud, Slot
from .cloud_http import Call, Reply


class TokenCloud(Cloud):
    def section(self) -> dict[str, str]:
        return {"provider": type(self).__name__.lower(), "token": "file:cloud.token", "endpoint": f'"{self.url}"'}

    def is_authentic(self, call: Call) -> bool:
        return call.headers.get("authorization") == f"Bearer {self.token}"

    def named(self, number: object) -> str | None:
        return next((node for node, own in self.numbers.items() if own == number), None)


class Hetzner(TokenCloud):
    # An assigned address must be unassigned first. The API's description allows either behaviour.
    needs_unassign = False

    def refuse(self, fault: str) -> Reply:
        status, code = {
            "broken": (500, "server_error"), "expired": (401, "unauthorized"), "throttled": (429, "rate_limit_exceeded"),
            "read_only": (403, "token_readonly"), "locked": (423, "locked"), "absent": (404, "not_found"),
            "assigned": (422, "floating_ip_assigned"), "invalid": (422, "invalid_input"),
        }[fault]
        message = f"failed for {self.token}" if fault == "broken" else code.replace("_", " ")
        return Reply(status, {"error": {"code": code, "message": message}}, {"RateLimit-Reset": str(int(time.time()) + 3600)})

    def _server(self, node: str) -> dict[str, Any]:
        private = [self.machines[node], *(host.second_address for host in self.lan.nodes if host.name == node and self.lan.second)]
        return {"id": self.numbers[node], "public_net": {"ipv4": None, "ipv6": None}, "private_net": [{"ip": ip} for ip in private],
                "location": {"network_zone": "us-east" if node in self.elsewhere else "eu-central"}}

    def _address(self, number: str, slot: Slot) -> dict[str, Any]:
        text = str(ipaddress.ip_interface(f"{slot[0]}/64").network) if ":" in slot[0] else slot[0]
        return {"id": int(number), "ip": text, "server": self.numbers.get(self.at(slot, self.staleness) or ""), "blocked": False,
                "home_location": {"network_zone": "eu-central"}}

    def _listing(self, call: Call, name: str, items: list[Any]) -> Reply:
        items, following = self.page(items, int(call.fields.get("page", 1)), min(int(call.fields.get("per_page", 25)), 50))
        return Reply(200, {name: items, "meta": {"pagination": {"next_page": following}}})

    def respond(self, call: Call) -> Reply:
        slots = {str(number): slot for number, slot in enumerate(self.listed("public_ip"), 900)}
        match call.name.split("/"):
            case "GET ", "v1", "servers":
                return self._listing(call, "servers", [self._server(node) for node in self.machines])
            case "GET ", "v1", "servers", number if node := self.named(int(number)):
                return Reply(200, {"server": self._server(node)})
            case "GET ", "v1", "floating_ips":
                return self._listing(call, "floating_ips", [self._address(*entry) for entry in slots.items()])
            case "GET ", "v1", "floating_ips", number if number in slots:
                return Reply(200, {"floating_ip": self._address(number, slots[number])})
            case "GET ", "v1", "actions", number if action := self.actions.get(int(number)):
                failure = {"code": "action_failed", "message": "Action failed"} if action.state == "error" else None
                return Reply(200, {"action": {"id": action.id, "status": action.state, "error": failure}})
            case "POST ", "v1", "floating_ips", number, "actions", ("assign" | "unassign") as verb if number in slots:
                node = self.named(call.fields.get("server"))
                if verb == "assign" and (not node or node in self.elsewhere):
                    return self.refuse("invalid")
                if self.is_locked(slots[number], node):
                    return self.refuse("locked")
                if node and self.needs_unassign and self.at(slots[number]):
                    return self.refuse("assigned")
                return Reply(201, {"action": {"id": self.begin(slots[number], node).id, "status": "running", "error": None}})
        return self.refuse("absent")


class DigitalOcean(TokenCloud):
    def __init__(self, lan: Any) -> None:
        super().__init__(lan)
        for node in lan.nodes:
            node.run("ip", "addr", "add", f"{self._anchor(node.name)}/32", "dev", "eth0")
            self.router.run("ip", "route", "add", self._anchor(node.name), "via", node.address)

    def _anchor(self, node: str) -> str:
        return f"198.51.100.{self.machines[node].split('.')[-1]}"

    def translation(self, slot: Slot, node: str) -> str | None:
        return self._anchor(node) if self.reaches[slot] == "public_ip" else None

    def refuse(self, fault: str) -> Reply:
        status, code, message = {
            "broken": (500, "server_error", f"Failed for {self.token}"),
            "expired": (401, "unauthorized", "Unable to authenticate you."),
            "throttled": (429, "too_many_requests", "API rate limit exceeded."),
            "read_only": (403, "forbidden", "You are not authorized to perform this operation"),
            "locked": (422, "unprocessable_entity", "The reserved IP already has a pending event."),
            "invalid": (422, "unprocessable_entity", "The droplet cannot take this reserved IP."),
            "absent": (404, "not_found", "The resource you requested could not be found."),
        }[fault]
        return Reply(status, {"id": code, "message": message}, {"retry-after": str(self.throttled)} if status == 429 else {})

    def _droplet(self, node: str) -> dict[str, Any]:
        return {"id": self.numbers[node], "networks": {"v4": [{"ip_address": self.machines[node], "type": "private"}], "v6": []},
                "region": {"slug": "nyc3" if node in self.elsewhere else "fra1"}}

    def _listing(self, call: Call, name: str, items: list[Any]) -> Reply:
        items, following = self.page(items, int(call.fields.get("page", 1)), min(int(call.fields.get("per_page", 20)), 200))
        return Reply(200, {name: items, "links": {"pages": {"next": f"{self.url}{call.path}?page={following}"}} if following else {}})

    def respond(self, call: Call) -> Reply:
        addresses = {
            slot[0]: {"ip": slot[0], "droplet": node and self._droplet(node), "region": {"slug": "fra1"}, "locked": self.is_locked(slot)}
            for slot, node in self.listed("public_ip").items()}
        match call.name.split("/"):
            case "GET ", "v2", "droplets":
                return self._listing(call, "droplets", [self._droplet(node) for node in self.machines])
            case "GET ", "v2", "droplets", number if node := self.named(int(number)):
                return Reply(200, {"droplet": self._droplet(node)})
            case "GET ", "v2", "reserved_ips":
                return self._listing(call, "reserved_ips", list(addresses.values()))
            case "GET ", "v2", "reserved_ips", address if address in addresses:
                return Reply(200, {"reserved_ip": addresses[address]})
            case "GET ", "v2", "reserved_ips", _, "actions", number if action := self.actions.get(int(number)):
                status = {"running": "in-progress", "success": "completed", "error": "errored"}[action.state]
                return Reply(200, {"action": {"id": action.id, "status": status}})
            case "POST ", "v2", "reserved_ips", address, "actions" if address in addresses and (
                    node := self.named(call.fields.get("droplet_id"))):
                if self.is_locked((address, ""), node):
                    return self.refuse("locked")
                if call.fields.get("type") != "assign" or node in self.elsewhere or node in map(self.target, addresses):
                    return self.refuse("invalid")
                return Reply(201, {"action": {"id": self.begin((address, ""), node).id, "status": "in-progress"}})
        return self.refuse("absent")
