package master

// sentDescription tracks one version of a framework's description. Launches that wait for a slow agent keep that version in memory, even
// after the framework has changed or been removed. So the principal is charged for it once, until agents have reported on all those
// launches. Only the state machine uses it.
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

// launchArrived records that the agent has received a task. It modifies t.
func (m *Master) launchArrived(t *Task) {
	m.countSent(t, -1)
	t.sent = nil
}
