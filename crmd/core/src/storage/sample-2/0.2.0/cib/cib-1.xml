<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="3" num_updates="0" admin_epoch="0" cib-last-written="Wed Dec 30 12:23:32 2026" update-origin="node1" update-client="crm" update-user="root">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair name="stonith-enabled" value="false" id="cib-bootstrap-options-stonith-enabled"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="node1"/>
      <node id="2" uname="node2"/>
    </nodes>
    <resources>
      <primitive id="a" class="ocf" provider="lab-crm" type="Dummy">
        <operations>
          <op name="monitor" interval="10s" id="a-monitor-10s"/>
        </operations>
      </primitive>
      <primitive id="b" class="ocf" provider="crm" type="Dummy">
        <meta_attributes id="b-meta_attributes">
          <nvpair name="description" value="é&lt;&amp;" id="b-meta_attributes-description"/>
        </meta_attributes>
      </primitive>
    </resources>
    <constraints/>
  </configuration>
</cib>
<!-- crm snapshot era=2.1 alone=false whole=true acknowledged=0.3:f27cbad9dd5a7ef1012adec0d901e7254a937dfa72481a364c4fec89c2dfcf15 chain=f27cbad9dd5a7ef1012adec0d901e7254a937dfa72481a364c4fec89c2dfcf15 links=0.3:f27cbad9dd5a7ef1012adec0d901e7254a937dfa72481a364c4fec89c2dfcf15,0.2:0f1da0c53e2007f0f28934b15bb5240979c5b045a47c4f5fa3e4a27ceeb261db,0.1:9a0517c13319807325e52570b9ec2d115255ed9d03e1064b331fde49a0555fcb,0.0:0000000000000000000000000000000000000000000000000000000000000000 sha256=011a10d95b3cbddfbf927d375a18009110b97eb0d54922224f1685a290b164a1 -->
