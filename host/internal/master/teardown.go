package master

import "log/slog"

// Teardown is an operator's request to remove a framework.
type Teardown struct {
	Framework string
	// Owner is the framework's principal when the request was authorized. It may be empty.
	Owner string
	// Principal is the operator.
	Principal string
	Reply     ReplyID
}

func (ev Teardown) subject(*Master) subject { return frameworkSubject(ev.Framework) }
func (ev Teardown) handle(m *Master) {
	f := m.editFramework(ev.Framework)
	if f == nil || !m.stillOwns(ev.Owner, f.ID) {
		m.reply(ev.Reply, ReplyNotFound, "No framework found with specified ID")
		return
	}
	m.info("tearing down framework", slog.String("framework", f.ID), slog.String("principal", ev.Principal))
	m.removeFramework(f)
	m.replyWhenCommitted(ev.Reply)
}

// stillOwns reports whether a framework still belongs to principal, its owner at authorization, or principal is empty. While a request waits, the
// framework can be removed, and somebody else can get its id.
func (m *Master) stillOwns(principal, framework string) bool {
	f := m.frameworks.get(framework)
	return principal == "" || f != nil && f.Principal == principal
}
