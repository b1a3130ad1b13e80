// Package scenarios holds the scenario files: text that people read and write,
// each one behaviour with its claim, replayed through the simulator by this
// package's test and by `tapedeck-sim scenario FILE`. bugs/ holds the planted
// bugs that `make bugs` must see caught.
//
// docs/reference/scenarios.md has the syntax and the common commands. The other commands and arguments follow.
// [name=value] is an optional argument, with its default or an example value.
//
// # Step-by-step scenarios
//
//   - `cluster seed=N [nodes=3] [coordinators=1] [topic=NAME] [partitions=1] [replicas=3] [version=N]`: Starts 1 to 9
//     nodes named n1, n2 and so on, and creates the topic if given. `version` is the nodes' highest cluster version:
//     by default 8, or 7 in a file that upgrades.
//   - `check`: Heals all faults, waits for the cluster to settle, and checks all logs and cursors. It does not apply
//     after `recover`, `rollback`, `destroy`, `compact` or `schedule`.
//
// `cluster` can also override production limits: `[free=1]` (low disk space threshold, in bytes), `[capacity=BYTES]`
// (of each disk), `[window=N]` (raft entries in memory), `[hot=BYTES]` (recent batches per partition),
// `[recent=BYTES]` (raft entries and recent batches per node), `[segment=BYTES]`, `[checkpoint=BYTES]` and
// `[max_ahead=N]` (acked ranges ahead of a cursor).
//
// # Clients
//
// A request goes to the first reachable node, or to `[at=n2]`, and times out after `[timeout=5s]`. `[client=NAME]`
// names the caller in the history.
//
//   - `publish TOPIC [key=K] [payload=TEXT] [partition=P] [count=1] [size=BYTES] [quiet=false] [producer=NAME]
//     [epoch=N] [sequence=0] [attributes=K:V,…] [times=1] [every=0s]`: Publishes, with a unique payload by default,
//     padded to `size`. `times` repeats the request, with a pause of `every` after each. A producer uses the epoch of
//     its latest `open` by default. Prints `partition@offset`, plus `duplicate` for a retry; with `quiet`, only
//     errors.
//   - `schedule TOPIC payload=TEXT [key=K] [delay=0s]`: Schedules a message. It waits in the group
//     `TOPIC:scheduled/0`.
//   - `scheduled TOPIC`: Lists the first page of pending messages, and those in lost objects.
//   - `cancel TOPIC ID`: Cancels a scheduled message.
//   - `redrive TOPIC/P [offset=N] [to=TOPIC] [explain=false]`: Redrives a partition's waiting dead letters, or the
//     one at `offset`. They reach only the failed subscription (as with `only_failed=true`), or all subscriptions of
//     the topic `to`. `explain` prints an error's message.
//   - `pull TOPIC/NAME [member=m1] [sequence=0] [max=N] [wait=0s] [static=false] [started=0s] [quiet=false]
//     [together=N] [rack=NAME] [lease=DURATION [byte_limit=N] [buffered=false]]`: Pulls. Repeating a `sequence`
//     repeats its response. `started` distinguishes processes with one member name. `quiet` takes as many messages as
//     fit and prints only their count. `together` pulls with N members at once. `lease` takes detached leases, which
//     outlive the session, and `buffered` treats them as a Pub/Sub client's.
//   - `heartbeat TOPIC/NAME [member=m1]`: Renews a session.
//   - `leave TOPIC/NAME [member=m1]`: Ends a session.
//
// # Leaders
//
// `GROUP` is `meta`, `TOPIC/PARTITION`, or `subscription:TOPIC/NAME` for a subscription's coordinator.
//
//   - `elections`: Prints the number of raft terms that began since the previous `elections`.
//   - `terms GROUP`: Prints each replica's role, and whether its term is durable.
//
// # Network
//
//   - `hold from=n1 to=n2 [both=false]`: Queues packets without delivering them.
//   - `release from=n1 to=n2 [both=false]`: Delivers held packets in order.
//   - `bandwidth mbit=N [from=n1 to=n2] [both=false]`: Limits each direction of the given links, or of all, to N
//     Mbit/s. 0 lifts the limit.
//   - `slow from=n1 to=n2 [both=false]`: Multiplies the packet delay by 50.
//   - `heal [from=n1 to=n2] [both=false]`: Restores the given links, or all links.
//
// # Processes, disks and clocks
//
//   - `stop NODE`: Shuts a node down gracefully: it transfers leadership, and completes the backup if it ends a
//     quorum.
//   - `restart NODE [version=N]`: Starts a stopped node, optionally on the release for cluster version N.
//   - `roll [within=30s]`: Restarts each node in turn, waiting for full replication in between.
//   - `pause NODE [part=process]`, `resume NODE`: Suspends or resumes a process, or only its event `loop`.
//   - `fill NODE [free=0]`: Fills a disk, leaving this many bytes free.
//   - `failing NODE CALL [where=PREFIX]`: Fails the next `sync`, `write` or `read` of a file with this path prefix.
//   - `mend NODE`: Undoes `fill` and `failing`.
//   - `damage NODE [where=PREFIX]`: Corrupts fsynced data of a stopped node.
//   - `damage NODE payload=TEXT [file=corrupt]`: Corrupts the stored message with this payload on a stopped node, or
//     deletes its segment file with `file=missing`. It may destroy the last copy.
//   - `copy NODE`, `setback NODE`: Backs up a data directory; restores that backup to the stopped node.
//   - `clock NODE jump=-3s`, `clock NODE stands=true`: Moves or freezes the wall clock. `stands=false` corrects it. A
//     jump makes no message expire. To skip time, crash all nodes, move their clocks and then restart them. `check`,
//     `mark` and new nodes count the time by which a majority of the clocks has advanced.
//   - `choose SITE [one=1]`: Takes the rare code path at SITE, one of the `choices` below, with probability 1/`one`;
//     0 means never.
//
// # Administration
//
//   - `move TOPIC [partition=0] from=n1 to=n4`: Moves a replica.
//   - `transfer TOPIC [partition=0] to=n2`: Transfers leadership.
//   - `drain NODE`, `undrain NODE`: Moves all replicas off a node; allows replicas on it again.
//   - `upgrade`: Runs `tapedeck cluster upgrade`.
//   - `add [capacity=BYTES]`: Starts another node and prints its name.
//   - `remove NODE [stop=true]`: Removes a drained node and stops it. With `stop=false`, waits for it to exit.
//   - `update TOPIC [partitions=N] [retention=1h] [bytes=N] [message_bytes=N]`: Updates a topic, as with `--force`.
//   - `compact TOPIC [min_lag=DURATION] [max_lag=DURATION] [delete=false]`: Makes a topic compacted; with
//     `delete=true`, retention still applies. Its compacted messages are in the groups `TOPIC:compacted/P`.
//   - `compaction TOPIC`: Prints the end of each partition's compacted messages, and the cause of a stall.
//   - `delete TOPIC`, `delete TOPIC/NAME`: Deletes a topic with its subscriptions, or one subscription.
//   - `status TOPIC`: Prints the topic's replicas, their state, and any warnings.
//   - `settle [within=30s]`: Waits until every group has all its replicas.
//
// # Repair and balancing
//
// Automatic repair and balancing are off unless `cluster` has `[repair_after=5s]`. With it, `[racks=N]` assigns the
// nodes to racks r1, r2 and so on in turn, and `[copy_rate=BYTES]` limits moves.
//
//   - `resize TOPIC replicas=N`: Changes the replication factor.
//   - `rebuild NODE`: Replaces a node's replicas with fresh copies.
//   - `rebalance [within=30s]`: Waits for the desired placement on the running nodes.
//   - `takeover NODE lost=A,B`: Runs `tapedeck node recover --yes` on a stopped node.
//   - `recover lost=A,B [yes=false] [without_store=false] [explain=false]`: Runs `tapedeck cluster recover`, and
//     prints the losses, with details if `explain=true`.
//   - `responds NODE peer=A [error=true]`: Connections from the node to silent peer A get a TLS error, until the
//     node's restart or `error=false`.
//   - `replicas`: Prints each node's replicas, and the number moved so far.
//   - `shares`: Prints how much of each disk with a `capacity` its replicas fill.
//
// # Object store
//
// `cluster` takes `[store=10ms]` to add an object store with that maximum latency, and `[page=N]` for the number of
// objects per page. `cluster`, `topic` and `update` take `[local=DURATION]` for a topic's local retention.
//
//   - `store down`, `store stall`, `store up`: Requests fail, wait, or work again.
//   - `flags NODE store=none`, `store=other`, `store=same`: From its next start, the node has no store, another one,
//     or the right one. Only one node can differ, possibly one that `add` will create.
//   - `store read-only`, `store no-delete`: The store refuses all writes, or deletions, until `store up`.
//   - `store begin-copy`, `store end-copy`: Lists the store; copies the listed objects that still exist. `destroy`
//     then uses the copy.
//   - `store list TOPIC/P`: Prints the partition's objects and pages.
//   - `store lose TOPIC/P [offset=0]`, `store corrupt TOPIC/P [offset=0]`: Removes or corrupts the object that holds
//     the offset.
//   - `tiers TOPIC [sizes=false]`: Prints each partition's offsets in both tiers, and optionally their sizes.
//   - `backup TOPIC [metrics=true]`: Prints `BACKUP-END` and `STORE`; optionally the store's metrics.
//   - `coldcopy`, `rollback`: Restarts all nodes and copies their directories; restarts them from that copy.
//   - `destroy`: Replaces all nodes by an empty cluster on the same store.
//   - `restore [own=true] [source=N]`: Runs `tapedeck restore`, optionally with `--take-ownership`, for the Nth
//     destroyed cluster.
//
// # Swarm scenarios
//
// A file that starts with `swarm` runs random clients under the faults that it lists. It then heals the faults and
// checks the result. `tapedeck-sim shrink` writes this form.
//
//   - `swarm seed=N [nodes=3] [coordinators=1] [safety=40s] [liveness=1m]`: `safety` is the length of the fault
//     phase, and `liveness` the time allowed for recovery.
//   - `topic NAME [partitions=1] [replicas=3] [retention=15s] [bytes=N]`: Adds a topic.
//   - `strike KIND [NODE] [PEER] at=2s [for=1s] …`: Injects a fault at this time in the fault phase, and heals it
//     after `for`.
//   - `verdict`: Runs the scenario. Prints `passed`, or the kind of failure and the violated property.
//
// # Fault kinds
//
//   - `crash` with a node: `unsynced=lose`; `again=true` crashes it again just after recovery.
//   - `disk-crash` with a node: Crashes it `draw=N` disk calls after it next creates, renames, truncates or removes a
//     file under `where=PREFIX`; `unsynced=lose`. `again=true` restarts it first, to interrupt recovery.
//   - `power-cut`: `unsynced=lose,keep,torn`, one value per node; the last applies to the remaining nodes.
//   - `pause`, `isolate`, `bridge`, `slow-disk`, `hanging-disk` with a node.
//   - `cpu-limit`, `blocked-loop` with a node: The node gets 2% of a core, or its event loop stops.
//   - `set-back` with a node: Restores the data directory from a copy that is `for` old.
//   - `astray` with a node: Runs the node on an empty directory, then on its own again; `unsynced=lose`.
//   - `cut`, `one-way`, `hold`, `reset`, `slow-link` with a node and a peer.
//   - `rolling-restart`.
//   - `restart`, `downgrade` with a node: Stops it gracefully and starts it after `for`; restarts it on the release
//     that the run started with.
//   - `jump`, `freeze` with a node: Wall clock faults; `jump` takes `by=-3s`.
//   - `clock-step` with a node: Moves the clocks of this node and all later ones `by=200h`, and back unless
//     `stays=true`.
//   - `full-disk` with a node: `free=0` bytes.
//   - `failing-disk` with a node: `call=sync`, `where=PREFIX`. A node still running after `for` loses power.
//   - `segment-damage` with a node: Damages up to three segment files, with `draw=N` as the seed. With `unsynced`,
//     the node is down meanwhile.
//   - `damage`, `wipe` with a node: `unsynced=lose`. For `damage`: `draw=N` seeds the corruption, `where=PREFIX`
//     selects files, and `stays=true` keeps the node down until the fault is healed.
//
// # Faults at operations
//
// `strike KIND on=OPERATION [nth=1] [peer=false] [draw=0]` waits for a fault point instead of a time, and names no
// node. It also works in step-by-step scenarios, where `nth` counts from the command on and `check` cancels it.
//
// The fault hits the node that performs the operation or, with `peer=true`, the receiver of its packet. For other
// operations, `draw` selects the peer. A `crash` comes just before a disk call, and just after any other operation.
// Two kinds exist only with `on`:
//
//   - `error`: Fails a disk call, or loses a packet or a response. A store write fails without effect (`draw=0`),
//     with effect (1) or with a later effect (2). With `for`, the node's later operations of this kind fail too; with
//     `peer=true`, those sent to the peer.
//   - `delay`: This packet or response arrives only after `for`. Disk, store or compute work completes only then,
//     like the work queued behind it.
//
// # Workload and other options
//
// Each `work [shared=false] [key_ordered=false] [attempts=N] [member_limit=N] [limit=N] [workers=N] [consumers=N]
// [seekers=N] [poison=N] [outage=0s] [without_breaker=false] [lease=10s]` adds a subscription to the first topic
// whose members ack and nack individual messages.
//
// The remaining commands take `name=value` options. You need them only to edit the output of `shrink`.
// sim/internal/config/knobs.go lists them, and `go doc -all` explains them in the packages `./sim/internal/config`
// and `./core`. Probabilities are in units of 1/10,000, and sizes are in bytes.
//
//   - `load`: The clients. `model=1`, `progress=1` and `contract=N` add the other suites; with `safety=0s`, only
//     those run.
//   - `timing`, `limits`: The nodes' settings.
//   - `network`, `disks`, `clocks`, `harm`: Delays, losses, clock errors and disk capacity.
//   - `operator`, `placement`: How often an operator changes the cluster; repair and balancing.
//   - `objects`: The object store, its faults and a restore.
//   - `choices`: Rare code paths, such as `checkpoint-now=10` for once in ten times. core/choice lists them.
package scenarios
