<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>crm cluster</short>
  <description>Messages between the nodes of a crm cluster, machines that join it, and its quorum device.</description>
  <port protocol="udp" port="5405-5412"/>
  <port protocol="tcp" port="5405"/>
  <port protocol="tcp" port="5403"/>
</service>
