<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>crm web console</short>
  <description>The web console and HTTP API of a crm cluster.</description>
  <port protocol="tcp" port="7630"/>
</service>
