// Package census keeps the master's state in a form that can be searched, sorted and summed up quickly. An Index decodes
// each task and agent once, and remembers the last hour. A Sight is the part that viewers with the same permissions may
// see. Both follow changes, so their cost depends on how much happens, and not on the size of the cluster.
//
// It imports host/internal/master for the published state, and host/internal/auth to ask what viewers may see.
package census

import (
	"iter"
	"strings"
	"time"

	"github.com/google/btree"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// degree is that of all B-trees.
const degree = 32

// Census is what an Index knew at one time. It never changes.
type Census struct {
	State *master.State
	// Since is where the history begins.
	Since time.Time

	tasks  *btree.BTreeG[*Task]
	agents *btree.BTreeG[*Agent]
	past   []span
}

// change replaces a task or an agent. The old or the new one may be nil. A change with oldOwner only counts the memory of a framework's
// previous description, which the changes of its tasks keep alive.
type change struct {
	oldTask, task   *Task
	oldAgent, agent *Agent
	oldOwner        *master.Framework
}

// Size implements feed.Change.
func (c change) Size() int {
	return span{task: c.oldTask, agent: c.oldAgent}.size() + ownerSize(c.oldOwner)
}

// ownerSize returns roughly how many bytes a task's Owner keeps in memory. It may be nil.
func ownerSize(f *master.Framework) int {
	if f == nil {
		return 0
	}
	return 2*len(f.Encoded) + 16*len(f.Roles)
}

func all[T any](tree *btree.BTreeG[T]) iter.Seq[T] {
	return func(yield func(T) bool) { tree.Ascend(yield) }
}

// Resources returns the names of the resources in Amounts.
func Resources() []string { return []string{"cpus", "mem", "disk", "gpus"} }

// disk is the index of disk space in Resources.
const disk = 2

// Amounts has an amount of each of Resources.
type Amounts [4]resource.Scalar

// AmountsOf adds up resources.
func AmountsOf(r resource.Resources) (a Amounts) {
	for i, name := range Resources() {
		a[i] = r.Amount(name)
	}
	return a
}

func (a *Amounts) add(b Amounts, times int) {
	for i := range a {
		a[i] += b[i] * resource.Scalar(times)
	}
}

// Floats returns the amounts as numbers.
func (a Amounts) Floats() [4]float64 {
	return [4]float64{a[0].Float(), a[1].Float(), a[2].Float(), a[3].Float()}
}

// Share returns the dominant share: the largest part of any resource.
func (a Amounts) Share(total Amounts) (share float64) {
	for i := range a {
		if total[i] > 0 {
			share = max(share, a[i].Float()/total[i].Float())
		}
	}
	return share
}

// maxName is how much of a name is shown and searched, in bytes.
const maxName = 120

// Short returns as much of a name as lists show.
func Short(name string) string { return display.Excerpt(name, maxName) }

// Text is what a search looks at.
type Text string

// maxText is the length from which a Text takes no more fields, in bytes.
const maxText = 600

// TextOf returns the Text of an object with these fields, the most important first.
func TextOf(fields ...string) Text {
	text := append(make([]byte, 0, maxText+2*maxName), '\n')
	for _, f := range fields {
		if len(text) < maxText {
			text = append(append(text, Short(f)...), '\n')
		}
	}
	return Text(strings.ToLower(string(text)))
}

// Search returns a function that reports whether a text has all words of a query, in any case. A word such as rack=r1 must be a
// whole field, so that it doesn't find rack=r10.
func Search(query string) func(Text) bool {
	query = strings.ToLower(query)
	words, whole := strings.Fields(query), "\n"+query+"\n"
	for i, w := range words {
		if strings.Contains(strings.Trim(w, "="), "=") {
			words[i] = "\n" + w + "\n"
		}
	}
	return func(t Text) bool {
		for _, w := range words {
			if !strings.Contains(string(t), w) {
				return len(words) > 1 && strings.Contains(string(t), whole) // a value may have spaces
			}
		}
		return true
	}
}

// Owner implements feed.Change. Viewers share their subscriptions.
func (change) Owner() string { return "" }
