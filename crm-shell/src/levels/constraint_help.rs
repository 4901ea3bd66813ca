//! The help texts of the constraints. A test loads every indented line.

pub(super) const LOCATION: &str = "\
A score is a number, inf (required) or -inf (forbidden). A resource runs on the node with the highest total.
Prefer node1:
    location web-on-node1 web 50: node1
Never run on node3:
    location web-not-on-node3 web -inf: node3
A rule applies its score to every node on which it is true. Avoid nodes that cannot reach the gateway:
    location web-connected web rule -inf: not_defined pingd or pingd lte 0
Prefer node2 for the promoted instance during office hours:
    location db-by-day db rule role=Promoted 100: #uname eq node2 and date spec hours=9-16 weekdays=1-5
Comparisons are eq, ne, lt, lte, gt and gte; 'defined' and 'not_defined' test whether a node has an attribute.";

pub(super) const COLOCATION: &str = "\
Of two resources, the first follows the second: the second is placed first. With inf, the first stops when the second
cannot run. A colocation does not order starts; add an 'order' for that.
Run web where vip runs:
    colocation web-with-vip inf: web vip
Mount the file system where db is promoted:
    colocation fs-with-db inf: fs db:Promoted
Keep two resources apart while there are enough nodes:
    colocation apart -1000: web fs
Three or more resources form a set, in which each follows the one BEFORE it, as in a group (web follows fs follows vip):
    colocation stack inf: vip fs web
Resources in parentheses do not depend on each other. Both of these follow vip:
    colocation both-with-vip inf: ( web fs ) vip";

pub(super) const ORDER: &str = "\
Resources start from left to right, and stop in reverse order. An order does not keep them on one node; add a
'colocation' for that.
Start web after vip, and restart it when vip restarts:
    order vip-then-web Mandatory: vip web
Mount the file system after db has been promoted:
    order db-then-fs Mandatory: db:promote fs:start
Order the two only when both start or stop in the same transition:
    order fs-before-web Optional: fs web
Resources in parentheses start in parallel:
    order base-then-web Mandatory: ( vip fs ) web";
