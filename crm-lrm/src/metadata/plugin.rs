//! OCF-style metadata for external STONITH plug-ins, which describe themselves in several pieces.

use quick_xml::escape::escape;

/// The document that Pacemaker 2.1 prints for a plug-in, from the output of `getinfo-devid` (`short`),
/// `getinfo-devdescr` (`long`) and `getinfo-xml` (`parameters`).
pub fn plugin_document(name: &str, short: &str, long: &str, parameters: &str) -> String {
    let (name, short, long) = (escape(name), escape(short), escape(long));
    format!(
        r#"<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="{name}">
  <version>1.0</version>
  <longdesc lang="en">
{long}
  </longdesc>
  <shortdesc lang="en">{short}</shortdesc>
{parameters}
  <actions>
    <action name="start"   timeout="20" />
    <action name="stop"    timeout="15" />
    <action name="status"  timeout="20" />
    <action name="monitor" timeout="20" interval="3600"/>
    <action name="meta-data"  timeout="15" />
  </actions>
  <special tag="heartbeat">
    <version>2.0</version>
  </special>
</resource-agent>
"#
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pieces_form_valid_metadata() {
        let parameters = r#"<parameters><parameter name="hostlist" required="1"/></parameters>"#;
        let text = plugin_document("external/x", "A & B", "<long>", parameters);
        let metadata = crate::metadata::parse(&text);
        assert_eq!((&*metadata.name, &*metadata.short), ("external/x", "A & B"));
        assert!(metadata.parameters[0].required && metadata.has("monitor"));
    }
}
