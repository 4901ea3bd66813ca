<?xml version="1.0"?>
<resource-agent name="remote" version="1.1">
  <version>1.1</version>
  <longdesc lang="en">Connects a member to a host that runs crm remoted or pacemaker-remoted. The ID of the resource is the name of the remote node. The cluster daemon implements this resource itself.</longdesc>
  <shortdesc lang="en">Connection to a remote node</shortdesc>
  <parameters>
    <parameter name="server" unique-group="address">
      <longdesc lang="en">The IP address or host name to connect to. The default is the ID of the resource.</longdesc>
      <shortdesc lang="en">Address of the host</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="addr">
      <longdesc lang="en">Has the same meaning as server, and takes precedence over it.</longdesc>
      <shortdesc lang="en">Alternative to server</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="port" unique-group="address">
      <longdesc lang="en">The TCP port on which the remote daemon listens.</longdesc>
      <shortdesc lang="en">TCP port</shortdesc>
      <content type="integer" default="3121"/>
    </parameter>
    <parameter name="reconnect_interval" reloadable="1">
      <longdesc lang="en">How long the cluster waits after a failure before it connects again. With 0, it connects as soon as the host has been fenced and answers.</longdesc>
      <shortdesc lang="en">Delay before reconnecting</shortdesc>
      <content type="string" default="0"/>
    </parameter>
    <parameter name="fingerprint">
      <longdesc lang="en">The SHA-256 digest of the only certificate that is accepted from the host. Set by crm cluster join --remote.</longdesc>
      <shortdesc lang="en">Fingerprint of the host's certificate</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="identity">
      <longdesc lang="en">A secret with the certificate and private key that members present to this host. Set by crm cluster join --remote.</longdesc>
      <shortdesc lang="en">The members' certificate and key</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="60s"/>
    <action name="stop" timeout="60s"/>
    <action name="monitor" timeout="30s"/>
    <action name="migrate_to" timeout="60s"/>
    <action name="migrate_from" timeout="60s"/>
    <action name="reload" timeout="60s"/>
    <action name="reload-agent" timeout="60s"/>
    <action name="meta-data" timeout="5s"/>
  </actions>
</resource-agent>
