<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>crm remote node</short>
  <description>Connections from the members of a crm cluster to one of its remote nodes.</description>
  <port protocol="tcp" port="3121"/>
</service>
