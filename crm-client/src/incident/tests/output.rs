//! The screen, Markdown, and the explanation of a choice.

use super::*;

#[test]
fn a_large_incident_fits_one_screen_and_markdown_has_all_of_it() {
    let mut story = Story::new();
    let resources: Vec<String> = (0..500).map(|n| format!("r{n}")).collect();
    resources.iter().for_each(|it| _ = story.op(500, "start", it, "n1", 0));
    let loss = story.by("n2 n3").lose(60_000, "n1");
    let plan = story.fence(63_000, "n1", loss);
    story.recover(65_000, plan);
    let failure = story.fail(66_500, "start", "app", "n3", plan);
    story.add(66_600, Code::Output, "n3", &[failure]).detail =
        format!("<b>\u{1b}[2J{}\n", "é".repeat(400)).repeat(20);
    for (n, resource) in resources.iter().enumerate() {
        story.op(67_000 + 70_000 * n as u64, "start", resource, &format!("m{}", n % 32), plan);
    }
    let mut incident = story.only();
    incident.to_do = vec!["word ".repeat(100); 50];
    let screen = text(&incident);
    assert!(
        screen.lines().count() <= 28 && screen.lines().all(|it| it.chars().count() <= 100),
        "{screen}"
    );
    assert!(screen.contains("more; see --markdown") && !screen.contains('\u{1b}'), "{screen}");
    assert_eq!(line(&incident).lines().count(), 1);
    incident.title = "a | <b>".into();
    let page = markdown(&incident);
    assert!(page.contains("a \\| \\<b\\>") && page.contains("- r499 was down"));
}

#[test]
fn the_choice_of_a_node_names_the_decisive_constraint() {
    let state = |n| {
        format!(
            "<node_state id='{n}' uname='n{n}' in_ccm='true' crmd='online' join='member' expected='member'/>"
        )
    };
    let input = format!(
        "<cib validate-with='pacemaker-3.9' have-quorum='1' execution-date='1800000000'><configuration><crm_config>\
         <cluster_property_set id='s'><nvpair id='f' name='stonith-enabled' value='false'/></cluster_property_set></crm_config>\
         <nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes><resources><group id='web'>\
         <primitive id='ip' class='lsb' type='x'/><primitive id='app' class='lsb' type='x'/></group></resources>\
         <constraints><rsc_location id='near' rsc='web' node='n2' score='50'/></constraints></configuration>\
         <status>{}{}</status></cib>",
        state(1),
        state(2)
    );
    let plan = choice::replay(&parse(&input).unwrap()).unwrap();
    let placement =
        Placement { resource: "app".into(), ..Story::failover().0.only().placements.remove(0) };
    let why = choice::explain(&plan, &placement).unwrap();
    assert!(why.contains("best score") && why.contains("'near'"), "{why}");
    assert_eq!(choice::explain(&plan, &Placement { node: "n1".into(), ..placement.clone() }), None);

    let mut while_fenced = parse(&input).unwrap();
    crm_core::model::status::planning::evacuate_before_reset(&mut while_fenced, "n1");
    let why = choice::explain(&choice::replay(&while_fenced).unwrap(), &placement).unwrap();
    assert!(why.ends_with("(n1: it has rejoined, but is still being fenced)"), "{why}");
}
