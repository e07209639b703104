// Package logblock is the format in which agents answer a search in their tasks' output, and merges such answers by time.
//
// An answer is lines of JSON: a Summary, then the blocks, and then a block without a task. Empty lines show that the agent is still
// searching. The package imports only the standard library.
package logblock

import (
	"iter"
	"slices"
	"time"
)

// Path is the agent's endpoint.
const Path = "/files/search"

// Summary describes the output that an agent searches.
type Summary struct {
	// Principals are those of the tasks' frameworks. The list is empty if the agent has no such task.
	Principals []string `json:"principals"`
	// CompleteSince is the time before which output may have been deleted.
	CompleteSince time.Time `json:"complete_since"`
}

// Origin names the file that a block comes from.
type Origin struct {
	Task    string `json:"task"`
	Stream  string `json:"stream"`
	Version string `json:"version,omitempty"`
	Release string `json:"release,omitempty"`
}

// Block is output that was printed at one time. It can end in the middle of a line, which the origin's next block then continues.
type Block struct {
	Origin
	Time time.Time `json:"time"`
	// Untimed is set if the runtime has recorded no times. Time is then when the file was last written.
	Untimed bool `json:"untimed,omitempty"`
	// AfterGap is set if the search has left out the lines before the block.
	AfterGap bool `json:"after_gap,omitempty"`
	// Text is valid only until the iterator that has yielded the block goes on.
	Text []byte `json:"text"`
}

// Source yields blocks in order. None is earlier than Start.
type Source struct {
	Start  time.Time
	Blocks iter.Seq[Block]
}

// head is a source that is being read, with its next block.
type head struct {
	block Block
	next  func() (Block, bool)
	stop  func()
}

// Merge yields the blocks of all sources by time. It starts to read a source only at its Start, so thousands of tasks that ran one after
// another need few open files. A source's blocks with the same time stay together.
func Merge(sources []Source) iter.Seq[Block] {
	return func(yield func(Block) bool) {
		waiting := slices.SortedStableFunc(slices.Values(sources), func(a, b Source) int { return a.Start.Compare(b.Start) })
		var open heads
		defer open.stop()
		for len(waiting) > 0 || len(open) > 0 {
			if len(waiting) > 0 && (len(open) == 0 || !waiting[0].Start.After(open[0].block.Time)) {
				next, stop := iter.Pull(waiting[0].Blocks)
				open, waiting = slices.Insert(open, 0, head{next: next, stop: stop}), waiting[1:]
			} else if !yield(open[0].block) {
				return
			}
			open.advance()
		}
	}
}

// heads is sorted by the times of the next blocks.
type heads []head

// advance reads the first head's next block, and moves the head to its new place.
func (all *heads) advance() {
	first := (*all)[0]
	*all = slices.Delete(*all, 0, 1)
	var more bool
	if first.block, more = first.next(); more {
		at, _ := slices.BinarySearchFunc(*all, first.block.Time, func(h head, t time.Time) int { return h.block.Time.Compare(t) })
		*all = slices.Insert(*all, at, first)
	}
}

func (all *heads) stop() {
	for _, h := range *all {
		h.stop()
	}
}
