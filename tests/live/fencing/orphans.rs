//! No fence agent outlives its daemon.

use libtest_mimic::Failed;

use crate::stage::Stage;

const HOST: &str = "n1";
/// Installs an agent whose `off` never returns, because its child hangs.
const INSTALL: &str = r#"mkdir -p /usr/sbin.own && ln -sf /.machine/usr/sbin/* /usr/sbin.own
cat > /usr/sbin.own/fence_hanging <<'END'
#!/bin/sh
case $(sed -n 's/^action=//p') in
metadata) echo '<resource-agent name="fence_hanging"><actions><action name="off"/></actions></resource-agent>' ;;
off) sleep 86400; exit 1 ;;
esac
END
chmod 755 /usr/sbin.own/fence_hanging && ln -sfn sbin.own /usr/sbin"#;
const CHILD: &str = "sleep 86400";

/// The daemon restarts, is killed, and loses its supervisor.
pub fn scene(stage: &Stage) -> Result<(), Failed> {
    stage.up(&[HOST])?;
    stage.sh(HOST, INSTALL)?;
    stage.configure(
        HOST,
        "property stonith-enabled=true\n\
         primitive pdu stonith:fence_hanging params pcmk_host_list=\"n1 guest\" pcmk_off_timeout=1h",
    )?;

    for kill in [None, Some("crmd guarded"), Some("crm crmd")] {
        stage.rest(&[HOST])?;
        stage.sh(HOST, "crm stonith_admin --fence guest > /dev/null 2>&1 &")?;
        stage.until("the agent runs", || !stage.processes(HOST, CHILD).is_empty())?;

        let command = match kill {
            None => "crm -F cluster restart".into(),
            Some(name) => {
                let victim = *stage.processes(HOST, name).first().ok_or("no such process")?;
                format!("kill -KILL {victim}")
            }
        };
        stage.sh(HOST, &command)?;

        stage.until(&format!("the agent and its child end after '{command}'"), || {
            ["fence_hanging", CHILD].iter().all(|name| stage.processes(HOST, name).is_empty())
        })?;
    }
    Ok(())
}
