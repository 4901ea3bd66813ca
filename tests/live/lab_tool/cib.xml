<cib crm_feature_set="3.16.2" validate-with="pacemaker-3.9" epoch="212" num_updates="9" admin_epoch="0" have-quorum="1" dc-uuid="7">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="o1" name="cluster-name" value="shop"/>
        <nvpair id="o2" name="stonith-action" value="off"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="7" uname="Database-A.shop.example"/>
      <node id="9" uname="Database-B.shop.example"/>
    </nodes>
    <resources>
      <primitive id="pdu" class="stonith" type="fence_apc">
        <instance_attributes id="pdu-a">
          <nvpair id="pdu-1" name="pcmk_host_map" value="Database-A.shop.example:1;Database-B.shop.example:2"/>
          <nvpair id="pdu-2" name="password" value="lrm://"/>
        </instance_attributes>
      </primitive>
      <clone id="disks">
        <meta_attributes id="disks-m"><nvpair id="disks-1" name="promotable" value="true"/></meta_attributes>
        <primitive id="disk" class="ocf" provider="linbit" type="drbd"/>
      </clone>
      <primitive id="db" class="systemd" type="mariadb">
        <meta_attributes id="db-m"><nvpair id="db-1" name="resource-stickiness" value="100"/></meta_attributes>
        <operations><op id="db-monitor" name="monitor" interval="1s" timeout="60s"/></operations>
      </primitive>
    </resources>
    <constraints>
      <rsc_colocation id="db-with-disk" rsc="db" with-rsc="disks" with-rsc-role="Promoted" score="INFINITY"/>
      <rsc_order id="disk-before-db" first="disks" first-action="promote" then="db" then-action="start"/>
      <rsc_location id="connected" rsc="db">
        <rule id="connected-rule" score="-INFINITY"><expression id="connected-e" attribute="pingd" operation="not_defined"/></rule>
      </rsc_location>
    </constraints>
    <alerts>
      <alert id="mail" path="/usr/local/bin/mail-alert"><recipient id="mail-to" value="ops@shop.example"/></alert>
    </alerts>
  </configuration>
  <status>
    <node_state id="7" uname="Database-A.shop.example" in_ccm="true" crmd="online" join="member" expected="member">
      <transient_attributes id="7"><instance_attributes id="status-7"><nvpair id="s7" name="pingd" value="1"/></instance_attributes></transient_attributes>
      <lrm id="7"><lrm_resources>
        <lrm_resource id="disk" class="ocf" provider="linbit" type="drbd">
          <lrm_rsc_op id="disk_last_0" operation_key="disk_start_0" operation="start" transition-key="1:1:0:x" transition-magic="0:0;1:1:0:x" call-id="5" rc-code="0" op-status="0" interval="0" exec-time="40"/>
        </lrm_resource>
      </lrm_resources></lrm>
    </node_state>
    <node_state id="9" uname="Database-B.shop.example" in_ccm="true" crmd="online" join="member" expected="member">
      <transient_attributes id="9"><instance_attributes id="status-9"><nvpair id="s9" name="pingd" value="1"/></instance_attributes></transient_attributes>
      <lrm id="9"><lrm_resources>
        <lrm_resource id="disk" class="ocf" provider="linbit" type="drbd">
          <lrm_rsc_op id="disk_last_0" operation_key="disk_promote_0" operation="promote" transition-key="2:1:0:x" transition-magic="0:0;2:1:0:x" call-id="6" rc-code="0" op-status="0" interval="0" exec-time="70"/>
        </lrm_resource>
        <lrm_resource id="db" class="systemd" type="mariadb">
          <lrm_rsc_op id="db_last_0" operation_key="db_start_0" operation="start" transition-key="3:1:0:x" transition-magic="0:0;3:1:0:x" call-id="7" rc-code="0" op-status="0" interval="0" exec-time="1200"/>
        </lrm_resource>
      </lrm_resources></lrm>
    </node_state>
  </status>
</cib>
