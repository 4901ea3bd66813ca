# shellcheck shell=bash disable=SC2154 # .ci/run sets the variables
# The long suites of .ci/run. Each function shard_NAME is a shard: it works alone on a new machine, uses fixed seeds, and
# should take at most 30 minutes on two cores after its preparation. A release needs all of them.

SHARD_MINUTES=30
# A line for each pass: the shard, the commit and the duration.
PASSES=target/ci/shards
# Not in the checkout: the server's user must be able to read it.
mysql=/opt/crm-ci-mysql mariadb=/opt/crm-ci-mariadb

list_shards() {
    local name
    for name in $(compgen -A function shard_); do
        grep -s "^${name#shard_} " $PASSES | tail -n 1 || echo "${name#shard_}"
    done
}

one_shard() { # name
    local commit minutes
    commit=$(git describe --always --dirty)
    "shard_$1"
    finish
    minutes=$(((SECONDS - prepared_at + 59) / 60))
    [ $minutes -le $SHARD_MINUTES ] || echo "warning: this shard took $minutes minutes; if the machine was idle, split it"

    summary || return
    if ! $listing && [ ${#patterns[@]} = 0 ] && is_complete; then
        echo "$1 passed on $commit in $minutes minutes" >> $PASSES
    fi
}

prepare() { # need...: the builds and installations that come before a shard
    local need
    step "packages for hosts and guests" host_packages
    for need; do
        case $need in
        executable) step "executable" cargo build --locked --quiet ;;
        tests) step "test programs" cargo test --workspace --no-run --quiet ;;
        suites) install_suites ;;
        databases) step "packages of databases" apt_install galera-4 mariadb-backup resource-agents-paf ;;
        mysql) step "packages of MySQL" install_mysql ;;
        hosts) step "root of the systemd hosts" host_root; step "Debian packages" host_debs ;;
        guests) step "image of the guests" guest_image ;;
        release) step "build of the last release" last_release ;;
        published) step "published build" published_build ;;
        esac
    done
    prepared_at=$SECONDS
}

# The commands of steps.

install_mysql() { # Debian has only MariaDB
    root || return
    command -v micromamba > /dev/null || skip "needs micromamba" || return
    rm -rf "$mysql" && micromamba create -y -q -p "$mysql" -c conda-forge mysql-server=8.4 mysql-client=8.4 && chmod 755 "$mysql"
}

on_mysql() { # command...
    [ -d "$mysql/bin" ] || skip "needs the step 'packages of MySQL' first" || return
    CRM_DATABASE=$mysql CRM_MYSQL=$mysql "$@"
}

on_newer_mariadb() { # that of Debian 13
    root && rm -rf "$mariadb" && tests/tools/debian-mariadb trixie "$mariadb" &&
        CRM_DATABASE=$mariadb suite live real_agents::databases
}

random_scenes() {
    root && timeout 60m tests/conformance/live-random/compare --bin "$crm" --all
}

daemon_suite() { # suite, release of Pacemaker whose source has it
    [ -d "$data/pacemaker-$2/cts" ] || left_out "pacemaker-$2" || return
    root && referee "cts-$1" tests/tools/daemon-suite "$1" "$data/pacemaker-$2" "$crm"
}

command_suite() {
    [ -d "$data/pacemaker-2.1.5/cts" ] || left_out pacemaker-2.1.5 || return
    referee cts-cli tests/tools/command-suite "$data/pacemaker-2.1.5" "$crm"
}

web_console() {
    command -v npm > /dev/null || skip "needs npm" || return
    python3 -m venv "$work/python" || return
    "$work/python/bin/pip" install --quiet 'schemathesis==4.*' 'openapi-python-client==0.29.*' || return
    CRM=$crm PATH=$PATH:$work/python/bin timeout 30m tests/web/run
}

published_build() { # with the demo, and under the ordinary faults
    local built=x86_64-unknown-linux-gnu/dist
    command -v micromamba > /dev/null || skip "needs micromamba" || return
    apt_install lintian rpm && packaging/release x86_64 > "$work/published" || return
    cp "$(head -n 1 "$work/published")" "$kept/published.deb" && packaging/deb --check $built &&
        crm=target/$built/crm some_scenes safety --only 'control-*'
}

on_aarch64() { # command...
    apt_install gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-system-arm qemu-user rpm || return
    command -v micromamba > /dev/null || skip "needs micromamba" || return
    tests/aarch64/cross "$@"
}

aarch64_packages() {
    on_aarch64 packaging/release aarch64 > "$work/aarch64" && tests/aarch64/demo "$(head -n 1 "$work/aarch64")"
}

through_link() { # suite, name of the program, argument...: a referee that comes with third-party data
    local links=$work/links-$1
    [ -x "$data/$1/compare" ] || left_out "$1/compare" || return
    mkdir "$links" && "$crm" links "$links" && referee "$1" "$data/$1/compare" --cmd "$links/$2" --jobs 2 "${@:3}"
}

remote_side() {
    root && referee remote tests/tools/remote-side "$crm"
}

on_corosync() { # referee, argument...
    (unpack "$work/qdevice" corosync-qdevice) || return
    QDEVICE=$work/qdevice/usr/sbin/corosync-qdevice timeout 30m "tests/tools/$1-on-corosync" "$crm" "${@:2}"
}

qnetd() {
    apt_install libnss3-tools && (unpack "$work/qnetd" corosync-qnetd) || return
    tests/tools/qnetd-certificates "$work/nss" || return
    CRM_QNETD=$work/qnetd/usr/bin/corosync-qnetd CRM_QNETD_NSS=$work/nss CRM_QNETD_CLUSTER=$work/nss/cluster-web.pem \
        suite it corosync_qnetd::
}

fresh_seeds() { # seconds for each test, filter...: a failure prints how to repeat it
    local filter
    for filter in "${@:2}"; do
        CRM_SECONDS=$1 cargo_test --lib --test it -- --nocapture "$filter" || return
    done
}

pair_model() { # further faults, commits: the exhaustive model of a pair, in every setup
    CHECK_MORE=$1 CHECK_COMMITS=$2 cargo_test --lib --bin crm -- pair::tests::a_pair_{with,that} pair::tests::a_primary_in
}

database_test() { # test: the executable accepts only one filter
    CRM_DATABASE=/usr suite live --exact "$1"
}

ansible_role() {
    apt_install ansible-core && system_tests --exitfirst scenes/programs/test_ansible_role.py
}

keepalived_playbook() {
    apt_install ansible-core && system_tests --exitfirst scenes/programs/test_keepalived_playbook.py
}

in_guests() { # scene...
    local scene
    prepare executable hosts guests
    for scene; do
        step "$scene in guests" system_tests "scenes/guests/test_$scene.py"
    done
}

drbd_9() { # scene
    [ -d "${CRM_DRBD9_MODULES:-}" ] || left_out "DRBD 9's modules in CRM_DRBD9_MODULES" || return
    system_tests scenes/guests/test_drbd9.py -k "$1"
}

gfs2() { # stack
    prepare executable hosts guests
    step "three guests with GFS2" with_debs timeout 60m python3 -B tests/bench/gfs2.py --stack "$1" --stops 3 --crashes 2 --partitions 1
}

soak() { # case
    prepare executable hosts release
    step "soak" system_tests "scenes/programs/test_soak.py::test_soak[$1]"
}

stories() { # argument of pytest...
    system_tests stories/test_stories.py --dist=load "$@"
}

# Fresh seeds still find rare faults, which must not hold up a change or a release.
search() {
    prepare tests hosts guests
    step "fresh seeds of the ring" fresh_seeds 10 random_one_way rings_survive outsiders
    step "fresh seeds of whole clusters" fresh_seeds 120 whole_clusters_survive_whatever_happens
    step "fresh seeds with remote nodes" fresh_seeds 120 remote_nodes_survive_whatever_happens
    step "fresh seeds on Corosync" fresh_seeds 120 clusters_on_corosync_survive_random_faults
    step "fuzzing" tests/tools/fuzz 60
    step "drawn stories" stories -n 6 --stories 24 --seed $RANDOM
}

# The shards.

shard_scheduler() {
    prepare tests suites
    CRM_SEEDS=0..300 step "random clusters" suite conformance scheduler_differential::
    step "scheduler conformance" through_link scheduler crm_simulate --failed
    step "shell conformance" through_link shell crm -v
}

shard_seeds() {
    prepare tests
    # The 32 engines have no seeds and need the processor in real time. The README's command runs them.
    SUITE_LIMIT=45m step "all fixed seeds" cargo_test --lib --test it -- --skip corosync_qnetd:: --skip engine::thirty_two_engines
}

shard_model() {
    prepare tests
    SUITE_LIMIT=45m step "model of a pair with two faults" pair_model 1 0
}

shard_model_commits() {
    prepare tests
    SUITE_LIMIT=60m step "model of a pair with two faults and a commit" pair_model 1 1
}

shard_model_faults() {
    prepare tests
    SUITE_LIMIT=120m step "model of a pair with three faults" pair_model 2 0
}

shard_ring() {
    prepare tests suites
    SUITE_LIMIT=30m step "planted bugs of the ring" suite it --ignored --nocapture planted::
    step "Corosync's quorum server" qnetd
    step "protobuf code" cargo test --manifest-path crm-messaging/proto/Cargo.toml
}

shard_published() {
    prepare executable suites hosts guests published
    package_under_test=$kept/published.deb step "DRBD and IPVS on the published package" system_tests scenes/guests/test_stacks.py
}

shard_aarch64_packages() {
    prepare
    step "packages and demo on aarch64" aarch64_packages
}

shard_aarch64_tests() { # the simulations are deterministic, and would take over an hour in the emulator
    prepare
    step "unit tests on aarch64" on_aarch64 tests/aarch64/unit-tests --skip simulation:: --skip replication::check:: --skip each_rule_has_a_test
}

shard_console() {
    prepare executable suites
    step "web console" web_console
}

shard_import() {
    prepare executable suites
    step "import" scenes import -v
}

shard_remote() {
    prepare executable suites
    step "remote nodes" scenes remote
    step "remote nodes with crm on both sides" remote_side
}

shard_agents() {
    prepare tests suites
    step "built-in agents beside the originals" suite namespace
    step "what agents see" scenes live
}

shard_recordings() {
    prepare executable suites
    step "recordings of random scenes" random_scenes
}

shard_mariadb() {
    local name
    prepare tests suites databases
    for name in "${DATABASE_TESTS[@]}"; do
        step "$name" database_test "$name"
    done
}

shard_newer_mariadb() {
    prepare tests suites databases
    step "MariaDB 11.8" on_newer_mariadb
    step "upgrade from 10.11 to 11.8" tests/tools/database-upgrade "$crm" "$mariadb"
}

shard_mysql() {
    local name
    prepare tests suites mysql
    step "health checks of MySQL" on_mysql suite real_servers mysql
    for name in databases databases_{features,repairs,load}; do
        step "$name on MySQL" on_mysql suite live --exact "real_agents::$name"
    done
}

shard_pacemaker_suites() {
    prepare executable suites
    step "Pacemaker's suite for commands" command_suite
    step "Pacemaker's suite for fencing" daemon_suite fencing 2.1.5
    step "Pacemaker's suite for attributes" daemon_suite attrd 2.1.9
}

shard_safety() {
    prepare executable suites
    SUITE_LIMIT=35m step "safety, with the known failures" scenes safety --jobs 4
}

shard_corosync_safety() {
    prepare executable suites
    step "safety on Corosync" on_corosync safety --jobs 4
}

shard_corosync() {
    prepare executable suites
    step "scenes of the Corosync engine" on_corosync safety --dir tests/conformance/safety/corosync
    step "what agents see on Corosync" on_corosync live
}

shard_hosts() {
    prepare executable hosts release
    step "migrations, tutorials and routine work" system_tests -n 4 -m long scenes/hosts
}

shard_debian_13() {
    prepare executable hosts release
    HOSTS_RELEASE=13 step "systemd hosts with Debian 13, and RPMs" system_tests -n 3 scenes/hosts
}

shard_programs() {
    prepare executable hosts
    step "booth and podman on Debian 13" system_tests -n 2 scenes/programs/test_{booth,podman}.py
    step "Ansible role" ansible_role
    step "the systemd class" system_tests scenes/programs/test_systemd_class.py
}

shard_migration() {
    prepare executable hosts
    step "Puppet after a migration from Pacemaker" system_tests --exitfirst scenes/programs/test_puppet.py
    step "Ansible after a migration from keepalived" keepalived_playbook
}

shard_replication() {
    prepare executable hosts
    step "replicated databases" system_tests -n 3 --dist=load scenes/programs/test_{tutorial_pair,power_losses,incomplete_replicas}.py
}

shard_idle() {
    prepare executable suites hosts published
    package_under_test=$kept/published.deb step "an idle pair beside Pacemaker" system_tests -rP scenes/programs/test_idle.py
}

shard_stories() {
    prepare executable hosts
    step "listed stories in containers" stories -n 7 --match '^(?!pair/(drbd|ipvs))'
}

shard_guest_stories() {
    prepare executable hosts guests
    step "listed stories in guests" stories --match '^pair/(drbd|ipvs)'
}

shard_drbd_9_pair() {
    prepare executable hosts guests
    step "DRBD 9 on two nodes" drbd_9 pair
}

shard_drbd_9_three() {
    prepare executable hosts guests
    step "DRBD 9 on three nodes" drbd_9 three
}

shard_soak_three() { soak three; }
shard_soak_pair() { soak pair; }
shard_soak_corosync() { soak corosync; }
shard_gfs2() { gfs2 crm; }
shard_gfs2_corosync() { gfs2 crm-on-corosync; }
shard_drbd_repairs() { in_guests drbd_repairs; }
shard_drbd_faults() { in_guests drbd_faults; }
shard_drbd_stalls() { in_guests drbd_stalls; }
shard_drbd_wizard() { in_guests drbd_wizard existing_setups drbd_tutorial; }
shard_guides() { in_guests drbd_guide lvs_guide guide_pages; }
shard_directors() { in_guests directors original_agents; }
shard_examples() { in_guests examples; }
shard_listings() { in_guests listings cluster_fs; }
shard_watchdogs() { in_guests watchdog_fencing watchdog_updates; }
