//go:build linux

package web

func (s *scene) maintenance(p *page) {
	p.visit("/agents/" + s.agent)
	p.click("Plan maintenance")
	p.fill("dialog [type=number]", "0")
	p.agree()
	p.shows("Enter more than 0 hours")
	p.fill("dialog [type=number]", "2")
	p.check()
	p.photograph("plan-maintenance")
	p.until("(document.querySelector('dialog[open] .danger').click(), true)")
	p.shows("node-1 Scheduled", "2 h", "hasn't answered")
	p.check()
	p.photograph("maintenance")
	p.click("node-1")
	p.confirm("Call off")
	p.shows("No maintenance is planned for this machine")

	s.Mezzo("maintenance", "schedule", "spare")
	p.visit("/maintenance", "spare Scheduled", "No end")
	p.click("spare")
	p.confirm("Take down")
	p.confirm("Bring up")
	p.shows("No maintenance is planned for this machine")
}

// drain comes after the master's restart. The frameworks haven't come back, so they acknowledge nothing.
func (s *scene) drain(p *page) {
	p.visit("/agents/" + s.agent)
	p.confirm("Deactivate")
	p.shows("node-1 Deactivated")
	p.confirm("Reactivate")
	p.shows("node-1 Active")
	p.confirm("Drain")
	p.shows("node-1 Draining", "task shard-1 warehouse", "an acknowledgement")
	p.check()
	p.photograph("drain")
}
