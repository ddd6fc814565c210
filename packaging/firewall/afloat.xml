<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Afloat</short>
  <description>Traffic between the nodes of an Afloat cluster, on the default ports. Listeners need rules of their own.</description>
  <port protocol="tcp" port="7076"/>
  <port protocol="tcp" port="7077"/>
  <port protocol="udp" port="7076"/>
  <port protocol="udp" port="7078"/>
  <port protocol="udp" port="7079"/>
  <protocol value="igmp"/>
</service>
