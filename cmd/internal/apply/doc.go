// Package apply makes a cluster's topics, subscriptions, rules and quotas match YAML files, and writes a
// cluster in that form. It uses only the Go client.
//
// [Load] reads and checks the files. [NewPlan] compares them with the cluster, and checks all changes.
// [Plan.Execute] makes the changes in stages, each of which needs only the earlier ones. Every change is one that
// the next comparison does not find, so an interrupted run can be repeated. Between runs, the cluster remembers
// only which files have granted each rule and push; see origin.go.
//
// Each kind of resource has a table of fields, which drives the parser, the comparison, the explanation of a change,
// [Dump] and [Schema]. A new setting needs a row there with a decision about its effects,
// and a line in each of that file's conversions from and to the API.
//
// Pruning is refused if a file is empty, if the caller cannot see every resource with the prefix, if a topic has a
// subscription that an exception keeps, or if it would revoke the caller's own admin rule. After a confirmation, the
// command plans again, and stops if the changes differ or a resource was deleted and created again.
//
// Errors and changes never quote a push secret, or more of a push URL than its scheme, host and port.
package apply
