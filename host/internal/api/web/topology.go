package web

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/web/census"
)

const (
	// maxDetailed is up to how many agents are shown with their single tasks. Of more, tasks with the same color are merged.
	maxDetailed = 120
	// maxBlocks is how many blocks an agent is divided into.
	maxBlocks = 48
)

// topology is a view of all agents and their tasks.
type topology struct {
	found    func(census.Text) bool
	resource int
	color    string
	past     bool
	group    string
	detailed bool
}

// box is an agent in the topology.
type box struct {
	ref
	State  string  `json:"state"`
	Group  string  `json:"group"`
	Total  float64 `json:"total"`
	Blocks []block `json:"blocks"`
}

// block is a task, several with the same key, or without a key whatever else is used.
type block struct {
	Key       string  `json:"key"`
	Amount    float64 `json:"amount"`
	Tasks     int     `json:"tasks"`
	Task      *ref    `json:"task,omitempty"`
	Framework string  `json:"framework,omitempty"`
}

func openTopology(ctx context.Context, s *census.Sight, params url.Values) func() parts {
	t := &topology{
		found: census.Search(params.Get("q")), color: cmp.Or(params.Get("color"), "framework"),
		resource: max(0, slices.Index(census.Resources(), params.Get("resource"))),
	}
	at, err := strconv.ParseInt(params.Get("at"), 10, 64)
	if t.past = err == nil; !t.past {
		return t.renderer(s, &s.Layout, params)
	}
	render := renderOnce(func() parts { return t.renderer(s, s.LayoutAt(ctx, time.UnixMilli(at)), params)() })
	return func() parts {
		p := render()
		p["since"] = millis(s.Since)
		return p
	}
}

// renderOnce returns a renderer for parts that never change. Of stamped parts, it keeps only the stamps, because nobody is charged for
// anything but their JSON. So it calls render again if the previous frame was an error.
func renderOnce(render func() parts) func() parts {
	var outline parts
	return func() parts {
		rendered := sync.OnceValue(render)
		if outline == nil {
			outline = maps.Clone(rendered())
			for name, value := range outline {
				if s, ok := value.(stamped); ok {
					outline[name] = stamped{stamp: s.stamp}
				}
			}
		}
		p := maps.Clone(outline)
		for name, value := range p {
			if s, ok := value.(stamped); ok {
				p[name] = stamped{s.stamp, func() any { return renderPart(rendered()[name]) }}
			}
		}
		return p
	}
}

// renderPart returns the value of a stamped part, or nil if the part no longer exists.
func renderPart(part any) any {
	if s, ok := part.(stamped); ok {
		return s.render()
	}
	return nil
}

// renderer returns a function that renders a layout.
func (t *topology) renderer(s *census.Sight, layout *census.Layout, params url.Values) func() parts {
	shards := make([]string, len(layout))
	for i := range shards {
		shards[i] = "agents" + strconv.Itoa(i)
	}
	return func() parts {
		groups := groupings(s.Attributes)
		if t.group, t.detailed = params.Get("group"), t.few(layout); t.group == "" && len(groups) > 0 {
			t.group = groups[0]
		}
		p := parts{"groups": groups, "group": t.group, "color": t.color, "resource": t.resource, "detailed": t.detailed, "since": millis(s.Since)}
		for i := range layout {
			if shard := &layout[i]; len(shard.Agents) > 0 {
				p[shards[i]] = stamped{shardStamp{shard.Version, t.group, t.detailed}, func() any { return t.boxes(shard) }}
			}
		}
		return p
	}
}

type shardStamp struct {
	version  uint64
	group    string
	detailed bool
}

// groupings returns the attributes by which agents can be grouped: rack and zone first, then the most common, and last
// those that every agent has.
func groupings(agents map[string]int) []string {
	names := slices.AppendSeq([]string{}, maps.Keys(agents))
	best := map[string]int{"rack": 2, "zone": 1, "os": -1, "os_version": -2, "arch": -3}
	slices.SortFunc(names, func(a, b string) int {
		return cmp.Or(best[b]-best[a], agents[b]-agents[a], cmp.Compare(a, b))
	})
	return names[:min(len(names), maxItems)]
}

func (t *topology) few(l *census.Layout) bool {
	n := 0
	for i := 0; i < len(l) && n <= maxDetailed; i++ {
		for _, a := range l[i].Agents {
			if t.found(a.Text) {
				n++
			}
		}
	}
	return n <= maxDetailed
}

func (t *topology) boxes(s *census.Shard) (boxes []box) {
	for _, id := range slices.Sorted(maps.Keys(s.Agents)) {
		if a := s.Agents[id]; t.found(a.Text) {
			boxes = append(boxes, box{ref{id, a.Name}, a.Status, a.Attributes[t.group], a.Total[t.resource].Float(), t.blocks(a, s.Tasks[id])})
		}
	}
	return boxes
}

func (t *topology) blocks(a *census.Agent, on []*census.Task) []block {
	on = slices.Clone(on)
	slices.SortFunc(on, func(a, b *census.Task) int {
		return cmp.Or(cmp.Compare(t.key(a), t.key(b)), cmp.Compare(a.Serial, b.Serial))
	})
	blocks, rest := []block{}, a.Used[t.resource]
	var volumes census.Volumes
	for _, one := range on {
		key, amount, n := t.key(one), volumes.Add(one, 1)[t.resource], len(blocks)
		switch {
		case amount == 0:
		case t.detailed && len(on) <= maxBlocks:
			blocks = append(blocks, block{key, amount.Float(), 1, &ref{one.ID, one.Name}, one.Framework})
		case n > 0 && blocks[n-1].Key == key:
			blocks[n-1].Amount += amount.Float()
			blocks[n-1].Tasks++
		case n < maxBlocks:
			blocks = append(blocks, block{Key: key, Amount: amount.Float(), Tasks: 1})
		default:
			continue
		}
		rest -= amount
	}
	if rest > 0 && !t.past {
		blocks = append(blocks, block{Amount: rest.Float()})
	}
	return blocks
}

// key returns what decides a task's color.
func (t *topology) key(of *census.Task) string {
	switch t.color {
	case "role":
		return census.Short(of.Role)
	case "health":
		return of.Health
	}
	return census.Short(cmp.Or(of.Owner.Name, of.Framework))
}
