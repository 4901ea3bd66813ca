<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="4" num_updates="0" admin_epoch="0" cib-last-written="Fri Jan  1 18:40:22 2027" update-origin="node1" update-client="crm" update-user="root">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="cib-bootstrap-options-have-watchdog" name="have-watchdog" value="false"/>
        <nvpair id="cib-bootstrap-options-dc-version" name="dc-version" value="0.3.0"/>
        <nvpair id="cib-bootstrap-options-cluster-infrastructure" name="cluster-infrastructure" value="corosync"/>
        <nvpair id="cib-bootstrap-options-cluster-name" name="cluster-name" value="sample"/>
        <nvpair name="stonith-enabled" value="false" id="cib-bootstrap-options-stonith-enabled"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="node1"/>
    </nodes>
    <resources>
      <primitive id="a" class="ocf" provider="crm" type="Dummy">
        <operations>
          <op name="monitor" interval="10s" id="a-monitor-10s"/>
        </operations>
        <meta_attributes id="a-meta_attributes">
          <nvpair name="target-role" value="Stopped" id="a-meta_attributes-target-role"/>
        </meta_attributes>
      </primitive>
      <primitive id="b" class="ocf" provider="crm" type="Dummy">
        <meta_attributes id="b-meta_attributes">
          <nvpair name="description" value="&quot;Grüße &amp; &lt;more&gt;&quot;" id="b-meta_attributes-description"/>
          <nvpair name="target-role" value="Stopped" id="b-meta_attributes-target-role"/>
        </meta_attributes>
      </primitive>
    </resources>
    <constraints/>
  </configuration>
</cib>
<!-- crm snapshot era=1.1 alone=true whole=true acknowledged=0.4:e10f828d851edd4b35dacd3dd054827c26b86cd7be125610a57bfeff8530d2f4 chain=e10f828d851edd4b35dacd3dd054827c26b86cd7be125610a57bfeff8530d2f4 links=0.4:e10f828d851edd4b35dacd3dd054827c26b86cd7be125610a57bfeff8530d2f4,0.3:71480de24974da9c3fa1d91352a396ca078ae07e67a7e9073367cb12c880102b,0.2:15e5628b16e6e1409c477f3b820facf245debfe2770740bce3a38e8d2028b5c2,0.1:db1920f93bab1a43b2a2c7dd0be77056c2223a2437b6ea5c3a44d4e3a961efc8,0.0:0000000000000000000000000000000000000000000000000000000000000000 sha256=acd0eb62468c4c21993ea658d6c1e709722e0536b52856134c310bb80ba2b06b -->
