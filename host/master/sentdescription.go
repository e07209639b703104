package master

// sentDescription is one version of a framework's description, as launches have it. Those may wait for a slow agent, and keep it in memory
// after the framework has changed or gone. So it's charged once, while any task with that version has no update yet. Readers don't use it.
type sentDescription struct{ size, tasks int }

// countSent counts a task toward the description that it was launched with, or subtracts it if n is -1.
func (m *Master) countSent(t *Task, n int) {
	d := t.sent
	if d == nil {
		return
	}
	before := d.tasks
	if d.tasks += n; before == 0 || d.tasks == 0 {
		m.charge(t.account, n*d.size, 0)
	}
}

// launchArrived notes that the agent has got a task, which the caller may modify.
func (m *Master) launchArrived(t *Task) {
	m.countSent(t, -1)
	t.sent = nil
}
