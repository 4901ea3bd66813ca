//! Which options go with each command of `crm_resource`.

use crate::compat::options::commands::{Commands, command, refusal, warning};

const PAIR: &str = "parameter-value meta utilization element set-name nvpair recursive";
const FAILURE: &str = "operation interval";
const MOVE: &str = "lifetime promoted";
const RARE: &str = "all resource-type option";
const AGENT: &str = "class provider agent";

pub(super) const COMMANDS: Commands = Commands::last_given(&[
    command(
        "list list-raw list-standards list-ocf-providers list-ocf-alternatives list-agents \
         show-metadata",
    )
    .by_default()
    .ignores(&[PAIR, FAILURE, MOVE, RARE, "resource node timeout force"]),
    command("list-options").uses("all").ignores(&[
        PAIR,
        FAILURE,
        MOVE,
        "resource node timeout force resource-type option",
    ]),
    command("list-operations list-all-operations why fail digests")
        .uses("resource node")
        .ignores(&[PAIR, FAILURE, MOVE, RARE, "timeout force"]),
    command("locate query-xml query-xml-raw get-property").uses("resource").ignores(&[
        PAIR,
        FAILURE,
        MOVE,
        RARE,
        "node timeout force",
    ]),
    command("get-parameter").uses("resource node meta utilization element").ignores(&[
        FAILURE,
        MOVE,
        RARE,
        "parameter-value set-name nvpair recursive timeout force",
    ]),
    command("constraints stack").uses("resource force recursive").ignores(&[
        FAILURE,
        MOVE,
        RARE,
        "parameter-value meta utilization element set-name nvpair node timeout",
    ]),
    command("validate force-stop force-check")
        .uses("resource class provider agent option timeout node")
        .ignores(&[PAIR, FAILURE, MOVE, "all resource-type force"]),
    command("force-start force-promote force-demote")
        .uses("resource class provider agent option timeout force node")
        .ignores(&[PAIR, FAILURE, MOVE, "all resource-type"]),
    command("set-parameter")
        .uses("resource parameter-value meta utilization element set-name nvpair recursive force")
        .ignores(&[FAILURE, MOVE, RARE, "node timeout"]),
    command("delete-parameter")
        .uses("resource meta utilization element set-name nvpair force")
        .ignores(&[FAILURE, MOVE, RARE, "parameter-value recursive node timeout"]),
    command("delete").uses("resource resource-type").ignores(&[
        PAIR,
        FAILURE,
        MOVE,
        "all option node timeout force",
    ]),
    command("move")
        .uses("resource node lifetime promoted force")
        .ignores(&[PAIR, FAILURE, RARE, "timeout"]),
    command("ban").uses("resource node lifetime promoted").ignores(&[
        PAIR,
        FAILURE,
        RARE,
        "timeout force",
    ]),
    command("clear").uses("resource node expired promoted force").ignores(&[
        PAIR,
        FAILURE,
        RARE,
        "lifetime timeout",
    ]),
    command("cleanup")
        .uses("resource node operation interval force")
        .ignores(&[PAIR, MOVE, RARE, "timeout"]),
    command("refresh").uses("resource node force").ignores(&[PAIR, FAILURE, MOVE, RARE, "timeout"]),
    command("wait").uses("timeout").ignores(&[PAIR, FAILURE, MOVE, RARE, "resource node force"]),
    // In Pacemaker `--lifetime` ends the ban of an interrupted restart. Here the cluster always removes that.
    command("restart").uses("resource node timeout promoted").ignores(&[
        PAIR,
        FAILURE,
        RARE,
        "lifetime force",
    ]),
])
.with(&[
    warning("expired", "it requires --clear").beside("cleanup refresh"),
    refusal("expired", "--expired requires --clear or -U"),
    refusal(AGENT, "--resource cannot be used with --class, --agent, and --provider")
        .beside("resource"),
    refusal(
        AGENT,
        "--class, --agent, and --provider can only be used with --validate and --force-*",
    ),
]);
