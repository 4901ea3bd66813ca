//! The generated reference pages match the program's tables. `cargo xtask generate` updates them.

use crm_shell::help;
use crm_tools::exit::Exit;

fn is_up_to_date(name: &str, wanted: &str) {
    let page = format!("{}/docs/reference/{name}", env!("CARGO_MANIFEST_DIR"));
    if std::env::var_os("CRM_UPDATE_REFERENCE").is_some() {
        assert!(std::fs::write(&page, wanted).is_ok(), "{page} cannot be written");
    }
    let found = std::fs::read_to_string(page).unwrap_or_default();
    assert!(found == wanted, "docs/reference/{name} is out of date; run `cargo xtask generate`");
}

#[test]
fn the_page_of_commands_is_up_to_date() {
    is_up_to_date("commands.md", &help::reference());
}

#[test]
fn the_page_of_exit_statuses_is_up_to_date() {
    let mut page = String::from(
        "# Exit statuses\n\n\
         These apply to `crm_mon`, `cibadmin` and the other Pacemaker-compatible commands. `crm` itself exits with\n\
         [0 to 3](json.md#exit-status-of-crm). Any other status above 128 is 128 plus a signal number.\n\n\
         | status | meaning |\n| --- | --- |\n",
    );
    let unnamed = [Exit(10).text(), Exit::ABORTED.text()];
    for exit in (0..=u8::MAX).map(Exit).filter(|exit| !unnamed.contains(&exit.text())) {
        page += &format!("| {} | {} |\n", exit.0, exit.text());
    }
    is_up_to_date("exit-statuses.md", &page);
}

#[test]
fn the_page_of_properties_is_up_to_date() {
    is_up_to_date("properties.md", &crm_language::reference::page());
}

#[test]
fn the_page_of_agents_is_up_to_date() {
    is_up_to_date("agents.md", &resource_agents::declare::reference(resource_agents::AGENTS));
}

#[test]
fn the_page_of_cluster_conf_is_up_to_date() {
    is_up_to_date("cluster-conf.md", &crm_messaging::config::reference());
}
