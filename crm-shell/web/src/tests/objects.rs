//! Typed objects, `apply`, error codes, and what edits keep.

use serde_json::{Value, json};

use super::{Answer, CIB, Console};

impl Console {
    /// A write that is forced, because the checks depend on the agents of the machine.
    async fn write(&self, method: &str, path: &str, body: Value) -> Answer {
        let separator = if path.contains('?') { '&' } else { '?' };
        self.send(method, &format!("/api/v1/{path}{separator}force=true"), body).await
    }

    async fn changes(&self, method: &str, path: &str, body: Value) -> bool {
        let answer = self.write(method, &format!("configuration/{path}"), body).await;
        assert_eq!(answer.status, 200, "{method} {path}: {}", answer.body);
        answer.body["changed"] == true
    }

    async fn object(&self, path: &str) -> Value {
        self.get(&format!("configuration/{path}")).await.body
    }

    async fn declare(&self, text: &str) -> Value {
        let answer = self.write("POST", "apply", json!({ "text": text })).await;
        assert_eq!(answer.status, 200, "{}", answer.body);
        answer.body
    }

    async fn draft(&self, path: &str, edits: Value) -> Answer {
        let revision = self.get("configuration").await.body["revision"].clone();
        self.post(path, json!({ "revision": revision, "edits": edits, "force": true })).await
    }
}

#[tokio::test]
async fn every_kind_of_object_is_put_once_read_back_and_deleted_once() {
    let console = Console::with_token(false);
    let monitor = json!([{ "name": "monitor", "interval": "10s", "parameters": { "OCF_CHECK_LEVEL": "10" } }]);
    let rule = json!({ "score": "-INFINITY", "expressions": [{ "attribute": "site", "operation": "ne", "value": "a" }],
        "dates": [{ "operation": "date_spec", "date_spec": { "hours": "0-5" } }] });
    let objects = [
        (
            "resources/base",
            json!({ "kind": "rsc_template", "agent": "systemd:base", "operations": monitor }),
        ),
        (
            "resources/a",
            json!({ "kind": "primitive", "template": "base", "meta": { "priority": "1" } }),
        ),
        (
            "resources/b",
            json!({ "kind": "primitive", "agent": "systemd:b", "description": "two\nlines" }),
        ),
        ("resources/g", json!({ "kind": "group", "members": ["b", "a"] })),
        ("resources/c", json!({ "kind": "clone", "resource": "g", "meta": { "clone-max": "2" } })),
        (
            "resources/box",
            json!({ "kind": "bundle", "podman": { "image": "i" }, "network": { "ports": [{ "port": "80" }] },
            "storage": [{ "source_dir": "/a", "target_dir": "/b" }] }),
        ),
        (
            "constraints/near",
            json!({ "kind": "location", "resource": "db", "node": "n1", "score": "50" }),
        ),
        ("constraints/night", json!({ "kind": "location", "resource": "db", "rules": [rule] })),
        (
            "constraints/with",
            json!({ "kind": "colocation", "score": "9", "resource": "db", "with_resource": "c" }),
        ),
        (
            "constraints/after",
            json!({ "kind": "order", "sets": [{ "resources": ["c", "db"], "sequential": false }] }),
        ),
        (
            "constraints/site",
            json!({ "kind": "rsc_ticket", "ticket": "t", "resource": "box", "loss_policy": "stop" }),
        ),
        ("tags/some", json!({ "resources": ["db"] })),
        (
            "alerts/mail",
            json!({ "path": "/bin/true", "select": { "nodes": true }, "recipients": [{ "value": "root" }] }),
        ),
        (
            "acls/viewer",
            json!({ "kind": "role", "permissions": [{ "access": "read", "xpath": "/cib" }] }),
        ),
        ("acls/alice", json!({ "kind": "acl_target", "roles": ["viewer"] })),
        (
            "fencing-topology",
            json!({ "levels": [{ "target": "n1", "index": "1", "devices": "db" }] }),
        ),
    ];
    let settings = [
        ("nodes/n1", json!({ "attributes": { "rack": "4" }, "utilization": { "cpu": "2" } })),
        ("properties", json!({ "values": { "stonith-enabled": "false", "batch-limit": "3" } })),
        ("resource-defaults", json!({ "values": { "resource-stickiness": "1" } })),
        ("operation-defaults", json!({ "values": { "timeout": "30s" } })),
    ];
    for (path, object) in objects.iter().chain(&settings) {
        assert!(console.changes("PUT", path, object.clone()).await, "{path}");
        let (stored, mut read) = (console.stored(), console.object(path).await);
        assert!(!console.changes("PUT", path, object.clone()).await, "{path}");
        assert!(!console.changes("PUT", path, read.clone()).await, "{path}");
        read.as_object_mut().unwrap().remove("id");
        assert_eq!((&read, console.stored()), (object, stored));
    }
    assert_eq!(console.object("constraints").await.as_array().unwrap().len(), 5);
    assert_eq!(console.get("nodes").await.body[1]["name"], "n2");
    assert_eq!(console.get("resources").await.body[0]["places"][0]["node"], "n1");
    for (path, _) in objects.iter().rev() {
        assert!(console.changes("DELETE", path, Value::Null).await, "{path}");
        assert!(!console.changes("DELETE", path, Value::Null).await, "{path}");
    }
    assert_eq!(console.object("resources").await.as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn a_patch_changes_what_it_names_and_a_dry_run_nothing() {
    let console = Console::with_token(false);
    let stop = json!({ "meta": { "target-role": "Stopped" } });
    let dry =
        console.write("PATCH", "configuration/resources/db?dry_run=true", stop.clone()).await.body;
    assert_eq!(
        [&dry["changed"], &dry["effects"][0]["subject"], &dry["revision"]],
        [&json!(true), &json!("db"), &json!("7")]
    );
    assert_eq!(console.stored(), CIB);
    assert!(console.changes("PATCH", "resources/db", stop).await);
    assert!(
        console.changes("PATCH", "resources/db", json!({ "meta": { "target-role": null } })).await
    );
    let resources = |text: &str| crm_core::cib::parse(text).unwrap().find_id("db").cloned();
    assert_eq!(resources(&console.stored()), resources(CIB));
    assert!(
        console.changes("PATCH", "properties", json!({ "values": { "batch-limit": "3" } })).await
    );
    assert_eq!(
        console.object("properties").await["values"],
        json!({ "batch-limit": "3", "stonith-enabled": "false" })
    );
}

#[tokio::test]
async fn holds_and_records_survive_a_put_and_an_apply() {
    let console = Console::with_token(false);
    let fence = "location drbd-fence-by-handler-r0-db db rule -inf: #uname ne n1";
    let text = format!(
        "node n2 attributes standby=on\nproperty maintenance-mode=true dc-version=1\n{fence}"
    );
    assert_eq!(console.draft("configuration", json!([{ "text": text }])).await.status, 200);
    let put = console
        .write("PUT", "configuration/nodes/n2", json!({ "attributes": { "rack": "4" } }))
        .await
        .body;
    assert_eq!(put["holds"], json!(["standby=on of the node n2"]));
    assert_eq!(
        console.object("nodes/n2").await["attributes"],
        json!({ "rack": "4", "standby": "on" })
    );
    assert!(
        !console
            .changes("PUT", "properties", json!({ "values": { "stonith-enabled": "false" } }))
            .await
    );
    let path = "configuration/constraints/drbd-fence-by-handler-r0-db";
    assert_eq!(console.write("DELETE", path, Value::Null).await.body["code"], "refused");
    let wanted =
        json!({ "text": "primitive db systemd:db\nproperty stonith-enabled=false", "prune": true });
    for changed in [true, false] {
        assert_eq!(console.write("POST", "apply", wanted.clone()).await.body["changed"], changed);
    }
    let stored = console.stored();
    assert!(
        ["drbd-fence", "standby", "maintenance-mode", "dc-version"]
            .iter()
            .all(|it| stored.contains(it)),
        "{stored}"
    );
}

#[tokio::test]
async fn errors_have_codes_and_change_nothing() {
    let console = Console::with_token(false);
    let edit = |edit: Value| json!({ "revision": "7", "edits": [edit] });
    let (db, stop) =
        ("configuration/resources/db", json!({ "meta": { "target-role": "Stopped" } }));
    for (status, code, method, path, body) in [
        (422, "exists", "POST", "configuration", edit(json!({ "text": "primitive db systemd:x" }))),
        (422, "not-found", "POST", "configuration", edit(json!({ "replace": ["none"] }))),
        (422, "invalid-edit", "POST", "configuration", edit(json!({ "text": "location l db" }))),
        (
            422,
            "checks-failed",
            "POST",
            "configuration",
            edit(json!({ "text": "location l none 1: n1" })),
        ),
        (422, "exists", "PUT", "configuration/tags/db", json!({ "resources": ["db"] })),
        (422, "invalid-edit", "PUT", db, json!({ "kind": "primitive", "id": "other" })),
        (422, "invalid-edit", "PATCH", db, json!({ "metta": {} })),
        (422, "invalid-edit", "PATCH", db, json!({ "description": "\u{1}" })),
        (
            422,
            "invalid-edit",
            "POST",
            "apply",
            json!({ "text": "primitive p lsb:p params a=${env:PATH}" }),
        ),
        (422, "in-use", "DELETE", db, Value::Null),
        (422, "in-use", "DELETE", "configuration/nodes/n2", Value::Null),
        (422, "disruptive", "PATCH", &format!("{db}?no_disruption=true&force=true"), stop.clone()),
        (409, "outdated", "PATCH", &format!("{db}?revision=6"), stop.clone()),
        (404, "not-found", "PATCH", "configuration/resources/none", stop.clone()),
        (404, "not-found", "PUT", "configuration/nodes/n3", json!({})),
        (400, "bad-request", "PUT", db, json!({ "kind": "location" })),
        (400, "bad-request", "PATCH", &format!("{db}?dry_run=yes"), stop.clone()),
    ] {
        let answer = console.send(method, &format!("/api/v1/{path}"), body).await;
        assert_eq!(
            (answer.status, answer.body["code"].as_str()),
            (status, Some(code)),
            "{path}: {}",
            answer.body
        );
        assert!(!answer.body.to_string().contains("see above"), "{}", answer.body);
    }
    assert_eq!(console.stored(), CIB);
}

#[tokio::test]
async fn an_added_setting_keeps_the_others_and_a_form_the_comment() {
    let console = Console::with_token(false);
    console.declare("node n2 attributes site=b\n# Do not stop\nprimitive web systemd:web").await;
    let edits = json!([
        { "text": "property cluster-recheck-interval=5min" },
        { "words": ["node", "n2", "attributes", "rack=4"] },
        { "replace": ["web"], "words": ["primitive", "web", "systemd:nginx"] },
    ]);
    let preview = console.draft("configuration/preview", edits.clone()).await.body;
    assert_eq!([&preview["changes"][0]["id"], &preview["changes"][0]["title"]], ["2", "n2"]);
    assert_eq!(console.draft("configuration", edits).await.status, 200);
    assert_eq!(console.object("nodes/n2").await["attributes"], json!({ "site": "b", "rack": "4" }));
    let stored = console.stored();
    assert!(
        ["stonith-enabled", "5min", "nginx", "# Do not stop"].iter().all(|it| stored.contains(it)),
        "{stored}"
    );
}

#[tokio::test]
async fn secrets_are_masked_and_their_change_is_named() {
    let console = Console::with_token(false);
    let recipients = "to { a attributes password=PwA } to { b attributes url=\"pg://u:PwB@h/db\" }";
    let applied = console.declare(&format!("alert al /bin/true {recipients}")).await;
    let mut alert = console.object("alerts/al").await;
    let all = format!("{applied} {alert} {}", console.get("configuration").await.body);
    assert!(
        !all.contains("PwA") && !all.contains("PwB") && all.contains("pg://u:******@h/db"),
        "{all}"
    );
    alert["recipients"].as_array_mut().unwrap().remove(0);
    assert!(console.changes("PUT", "alerts/al", alert).await);
    assert!(console.stored().contains("pg://u:PwB@h/db") && !console.stored().contains("PwA"));
    let edits = json!([
        { "replace": ["db"], "text": "primitive db systemd:db params password=quiet" },
        { "replace": ["cib-bootstrap-options"], "text": "property batch-limit=3" },
    ]);
    let preview = console.draft("configuration/preview", edits).await.body;
    assert_eq!(preview["changes"][0]["secrets"], json!(["password"]));
    let command = preview["command"].as_str().unwrap();
    assert!(
        command.contains("crm apply -") && command.contains("password=\"${env:DB_PASSWORD}\""),
        "{command}"
    );
    assert!(command.ends_with("cibadmin --delete --xml-text '<nvpair id=\"o1\"/>'"), "{command}");
    assert!(!preview.to_string().contains("quiet"));
}
