//go:build linux

package web

import "strings"

func (s *scene) quota(p *page) {
	p.visit("/roles")
	p.click("Set quota")
	p.fill("[name=name]", "eng")
	p.click("Continue")
	p.until("document.querySelector('.amounts') && !document.querySelector('dialog :disabled')")
	p.fill("[name='guarantees.cpus']", "1")
	p.fill("[name=weight]", "0")
	p.click("Save")
	p.shows("The weight must be more than 0")
	if r := s.Mezzo("quota"); strings.Contains(r.Stdout, "eng") || r.Status != 0 {
		p.t.Errorf("the quota was saved: %v", r)
	}
	p.fill("[name='guarantees.cpus']", "100")
	p.fill("[name=weight]", "6")
	p.click("Save")
	p.shows("exceed cluster capacity")
	p.check()
	p.photograph("quota-dialog")
	p.until("document.querySelector('[name=force]').checked = true")
	p.click("Save")
	p.hides("Quota and weight of")
	p.shows("guarantee 100", "the cluster has only 24", "fair: 75%")
	p.check()
	p.photograph("quota")
	p.visit("/", "1 guarantee can't be met", "All quotas", "guarantee 100")
	p.photograph("overview-quota")
	if r := s.Mezzo("quota", "remove", "eng"); !strings.Contains(r.Stdout, "removed") {
		p.t.Fatal(r)
	}
	p.hides("can't be met")
}

func (s *tenants) quota(p *page) {
	s.Mezzo("quota", "set", "secret-role", "--limit", "cpus:50")
	s.Mezzo("quota", "set", "shop", "--limit", "cpus:60")
	p.visit("/roles", "limit 60")
	p.hides("secret")
	p.click("Edit")
	p.shows("Not allowed")
	p.until("(%s).disabled", control("Save"))
	p.click("Cancel")
}
