// Package hostile attacks real clusters like a hostile tenant, task, client or agent, and checks that a bystander isn't
// affected. The bystander is another tenant, who can still subscribe, start containers and get status updates, and whose
// tasks keep running.
//
// To add a hostile request, add a line to the table in call_test.go. Attacks from inside a container are in task_test.go.
// Run `go test ./test/hostile -v` to see the measurements. Add `-args -exact` to compare them with the targets in
// docs/benchmarks.md. Like test/e2e, the tests need Linux, root, and the programs that `make build` builds.
package hostile
