//! What agents need to know from the XML output of `crm_mon`, which has one element on each line.

/// The cluster at one moment. It is empty for an agent that is run without a cluster.
pub struct ClusterStatus(pub String);

fn attribute<'a>(element: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = element.split_once(&format!(" {name}=\""))?;
    Some(rest.split_once('"')?.0)
}

impl ClusterStatus {
    fn elements(&self) -> impl Iterator<Item = &str> {
        self.0.lines().map(str::trim_start)
    }

    fn node_states(&self) -> impl Iterator<Item = &str> {
        self.elements().filter(|element| {
            element.starts_with("<node ") && attribute(element, "online").is_some()
        })
    }

    /// The names of all nodes, online or not.
    pub fn nodes(&self) -> impl Iterator<Item = &str> {
        self.node_states().filter_map(|state| attribute(state, "name"))
    }

    /// Whether a node is unreachable and has not been fenced yet.
    pub fn has_unfenced_node(&self) -> bool {
        self.node_states().any(|state| attribute(state, "unclean") == Some("true"))
    }

    /// Whether this node's daemon is stopped, restarting or unreachable.
    pub fn is_absent(&self, node: &str) -> bool {
        let signs = [("online", "false"), ("pending", "true"), ("unclean", "true")];
        self.node_states()
            .filter(|state| attribute(state, "name") == Some(node))
            .any(|state| signs.iter().any(|(name, value)| attribute(state, name) == Some(value)))
    }

    /// Whether the instance on a node is unmanaged, as in any kind of maintenance.
    pub fn is_unmanaged(&self, resource: &str, node: &str) -> bool {
        self.elements().zip(self.elements().skip(1)).any(|(instance, place)| {
            instance.starts_with("<resource ")
                && attribute(instance, "id").and_then(|id| id.split(':').next())
                    == resource.split(':').next()
                && attribute(instance, "managed") == Some("false")
                && attribute(place, "name") == Some(node)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_and_instance_has_its_own_state() {
        let xml = r#"<node name="n1" online="true" pending="false" unclean="false"/>
            <node name="n2" online="false" pending="false" unclean="true"/>
            <resource id="db" managed="false">
              <node name="n1" id="1"/>
            </resource>
            <resource id="db" managed="true">
              <node name="n2" id="2"/>
            </resource>"#;
        let status = ClusterStatus(xml.into());

        assert_eq!(Vec::from_iter(status.nodes()), ["n1", "n2"]);
        assert!(status.has_unfenced_node() && status.is_absent("n2") && !status.is_absent("n1"));
        assert!(status.is_unmanaged("db:0", "n1"));
        assert!(!status.is_unmanaged("db", "n2") && !status.is_unmanaged("web", "n1"));
    }
}
