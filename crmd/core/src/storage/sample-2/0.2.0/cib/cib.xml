<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="4" num_updates="2" admin_epoch="0" have-quorum="1" dc-uuid="2" cib-last-written="Wed Dec 30 12:23:32 2026" update-origin="node2" update-client="crmd" update-user="hacluster">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair name="stonith-enabled" value="false" id="cib-bootstrap-options-stonith-enabled"/>
        <nvpair id="cib-bootstrap-options-have-watchdog" name="have-watchdog" value="false"/>
        <nvpair id="cib-bootstrap-options-dc-version" name="dc-version" value="0.2.0"/>
        <nvpair id="cib-bootstrap-options-cluster-infrastructure" name="cluster-infrastructure" value="corosync"/>
        <nvpair id="cib-bootstrap-options-cluster-name" name="cluster-name" value="s"/>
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
<!-- crm snapshot era=1002.1 alone=false whole=true acknowledged=0.4:902fffe2cc5e68875e92d4736f33831bcff8d983e497bca7e2ced423e63d7251 chain=902fffe2cc5e68875e92d4736f33831bcff8d983e497bca7e2ced423e63d7251 links=0.4:902fffe2cc5e68875e92d4736f33831bcff8d983e497bca7e2ced423e63d7251,0.3:f27cbad9dd5a7ef1012adec0d901e7254a937dfa72481a364c4fec89c2dfcf15,0.2:0f1da0c53e2007f0f28934b15bb5240979c5b045a47c4f5fa3e4a27ceeb261db,0.1:9a0517c13319807325e52570b9ec2d115255ed9d03e1064b331fde49a0555fcb,0.0:0000000000000000000000000000000000000000000000000000000000000000 sha256=cb3b1de9a40c0424e57b539a2f92a3a8d77244cd09e2b5cf5f80c954b98ee488 -->
