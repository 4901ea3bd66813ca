//! The keys of cluster.conf with the lines they stand in, for commands that show and change single ones.

/// A line of the file and the section it stands in.
pub struct Entry {
    /// The line, from 0.
    pub line: usize,
    /// The sections and the key, with dots between them.
    pub path: String,
    /// The value.
    pub value: String,
    /// Which `node { }` block, counted.
    pub block: usize,
}

/// Every line that sets a key.
pub fn entries(text: &str) -> Vec<Entry> {
    let mut sections: Vec<String> = Vec::new();
    let mut out = Vec::new();
    let mut block = 0;
    for (line, content) in text.lines().enumerate() {
        let content = content.trim();
        if content.is_empty() || content.starts_with('#') {
            continue;
        }
        if let Some(name) = content.strip_suffix('{') {
            sections.push(name.trim().to_string());
            block += 1;
        } else if content == "}" {
            sections.pop();
        } else if let Some((key, value)) = content.split_once(':') {
            let mut path = sections.clone();
            path.push(key.trim().to_string());
            out.push(Entry { line, path: path.join("."), value: value.trim().to_string(), block });
        }
    }
    out
}

/// Every key with its value, nodes counted from 0: `nodelist.node.0.name`.
pub fn keys(text: &str) -> Vec<(String, String)> {
    let mut nodes: Vec<usize> = Vec::new();
    let counted = |entry: Entry| {
        let Some(key) = entry.path.strip_prefix("nodelist.node.") else {
            return (entry.path, entry.value);
        };
        if !nodes.contains(&entry.block) {
            nodes.push(entry.block);
        }
        (format!("nodelist.node.{}.{key}", nodes.len() - 1), entry.value)
    };
    entries(text).into_iter().map(counted).collect()
}

/// The first address of a node by its name.
pub fn address_of(text: &str, name: &str) -> Option<String> {
    let all = entries(text);
    let named = all.iter().find(|e| e.path == "nodelist.node.name" && e.value == name)?;
    let is_address =
        |e: &&Entry| e.path.starts_with("nodelist.node.ring") && e.path.ends_with("_addr");
    let address =
        all.iter().filter(|e| e.block == named.block).filter(is_address).min_by_key(|e| &e.path)?;
    Some(address.value.clone())
}

/// The names of all nodes in the file.
pub fn node_names(text: &str) -> Vec<String> {
    let all = entries(text).into_iter().filter(|e| e.path == "nodelist.node.name");
    all.map(|e| e.value).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "totem {\n  token: 1000\n}\nnodelist {\n  node {\n    ring0_addr: 10.0.0.1\n    name: n1\n  }\n  node {\n    ring0_addr: 10.0.0.2\n    name: n2\n  }\n}\n";

    #[test]
    fn nodes_are_counted_as_corosync_does() {
        let text = "totem {\n cluster_name: c\n}\nnodelist {\n node {\n name: a\n nodeid: 4\n }\n \
                    node {\n name: b\n }\n}\n";
        let keys: Vec<String> = keys(text).into_iter().map(|(k, v)| format!("{k}={v}")).collect();
        let wanted = [
            "totem.cluster_name=c",
            "nodelist.node.0.name=a",
            "nodelist.node.0.nodeid=4",
            "nodelist.node.1.name=b",
        ];
        assert_eq!(keys, wanted);
    }

    #[test]
    fn values_are_found_by_path() {
        let all = entries(TEXT);
        assert!(all.iter().any(|e| e.path == "totem.token" && e.value == "1000"));
        assert_eq!(address_of(TEXT, "n2").as_deref(), Some("10.0.0.2"));
    }
}
