//! Resources.

use super::places::{
    Agent, Attr, Id, Interval, List, MEMBERS, META, One, PARAMETERS, Tag, UTILIZATION, Values,
    Within,
};

kinds!(PrimitiveKind: Primitive "primitive", Template "rsc_template");
kinds!(GroupKind: Group "group");
kinds!(CloneKind: Clone "clone", Master "ms");
kinds!(BundleKind: Bundle "bundle");

part! {
    ResourceOperation {
        name: String = Attr("name"),
    } {
        /// By default "0": the operation does not recur.
        interval: Option<String> = Interval,
        timeout: Option<String> = Attr("timeout"),
        role: Option<String> = Attr("role"),
        on_fail: Option<String> = Attr("on-fail"),
        start_delay: Option<String> = Attr("start-delay"),
        interval_origin: Option<String> = Attr("interval-origin"),
        description: Option<String> = Attr("description"),
        enabled: Option<bool> = Attr("enabled"),
        record_pending: Option<bool> = Attr("record-pending"),
        parameters: Values = PARAMETERS,
        meta: Values = META,
    }
}

part! {
    /// A resource or a fence device, or a template for several. It has either an agent or a template.
    Primitive {
        kind: PrimitiveKind = Tag,
    } {
        /// In a request it may be left out.
        id: Option<String> = Id,
        /// `class:provider:type` or `class:type`. The provider of an OCF agent is by default `heartbeat`.
        agent: Option<String> = Agent,
        template: Option<String> = Attr("template"),
        description: Option<String> = Attr("description"),
        parameters: Values = PARAMETERS,
        meta: Values = META,
        utilization: Values = UTILIZATION,
        operations: Vec<ResourceOperation> = Within("operations", List("op", &["name", "interval"])),
    }
}

part! {
    /// Resources that start in order on one node.
    Group {
        kind: GroupKind = Tag,
        members: Vec<String> = MEMBERS,
    } {
        /// In a request it may be left out.
        id: Option<String> = Id,
        description: Option<String> = Attr("description"),
        parameters: Values = PARAMETERS,
        meta: Values = META,
    }
}

part! {
    /// A primitive or group on several nodes. The meta attribute `promotable` lets instances be promoted.
    CloneSet {
        kind: CloneKind = Tag,
        resource: String = MEMBERS,
    } {
        /// In a request it may be left out.
        id: Option<String> = Id,
        description: Option<String> = Attr("description"),
        parameters: Values = PARAMETERS,
        meta: Values = META,
    }
}

part! {
    BundleContainer {
        image: String = Attr("image"),
    } {
        replicas: Option<String> = Attr("replicas"),
        replicas_per_host: Option<String> = Attr("replicas-per-host"),
        promoted_max: Option<String> = Attr("promoted-max"),
        run_command: Option<String> = Attr("run-command"),
        network: Option<String> = Attr("network"),
        options: Option<String> = Attr("options"),
    }
}

part! {
    PortMapping {} {
        port: Option<String> = Attr("port"),
        internal_port: Option<String> = Attr("internal-port"),
        range: Option<String> = Attr("range"),
    }
}

part! {
    BundleNetwork {} {
        ip_range_start: Option<String> = Attr("ip-range-start"),
        control_port: Option<String> = Attr("control-port"),
        host_interface: Option<String> = Attr("host-interface"),
        host_netmask: Option<String> = Attr("host-netmask"),
        add_host: Option<bool> = Attr("add-host"),
        ports: Vec<PortMapping> = List("port-mapping", &["port", "range"]),
    }
}

part! {
    StorageMapping {
        target_dir: String = Attr("target-dir"),
    } {
        source_dir: Option<String> = Attr("source-dir"),
        source_dir_root: Option<String> = Attr("source-dir-root"),
        options: Option<String> = Attr("options"),
    }
}

part! {
    /// Containers. It has either `docker` or `podman`.
    Bundle {
        kind: BundleKind = Tag,
    } {
        /// In a request it may be left out.
        id: Option<String> = Id,
        description: Option<String> = Attr("description"),
        docker: Option<BundleContainer> = One("docker"),
        podman: Option<BundleContainer> = One("podman"),
        network: Option<BundleNetwork> = One("network"),
        storage: Vec<StorageMapping> = Within("storage", List("storage-mapping", &["target-dir"])),
        /// The primitive that runs inside.
        resource: Option<String> = MEMBERS,
        parameters: Values = PARAMETERS,
        meta: Values = META,
    }
}

choice!(Resource: Group "group", CloneSet "clone" | "master", Bundle "bundle", Primitive _);
