package job

import "github.com/mezzo-cluster/mezzo/internal/container/docker/ulimit"

func (t *Task) checkUlimits(p *problems) {
	p.require(len(t.Ulimits) == 0 || !t.IsPod(), "a pod can't have ulimits, but each of its containers can")
	seen := map[string]bool{}
	for _, text := range t.Ulimits {
		l, err := ulimit.Parse(text)
		if err != nil {
			p.require(false, `ulimits has %.40q: %v; an example is "nofile=65536"`, text, err)
			return
		}
		if seen[l.Name] {
			p.require(false, "ulimits has %.40q, but an earlier entry sets the same limit", text)
			return
		}
		seen[l.Name] = true
	}
}
