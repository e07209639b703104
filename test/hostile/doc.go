// Package hostile checks the threat model in docs/security.md on real clusters. It plays a hostile tenant, task, client or agent, and
// checks that a bystander isn't affected. The bystander is another tenant, who can still subscribe, read, start containers and get
// status updates, and whose tasks keep running.
//
// To add a costly call, add a line to the table in call_test.go. flood_test.go has one flood for each class of the gate. Attacks from
// inside a container are in task_test.go. Run `go test ./test/hostile -v` on an idle machine to see the measurements. Like test/e2e,
// the tests need Linux, root, and the programs that `make build` builds.
package hostile
