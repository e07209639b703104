package loop

// MaxPiece is how many objects a single piece of work may touch.
const MaxPiece = 100

// Piece does one piece of some work and reports whether all of the work is done. It may be called again in a
// later step, when objects that it saw earlier have been replaced or removed.
type Piece func() (done bool)

// Budget limits how many objects each step may touch, and collects the work that the current event leaves unfinished.
type Budget struct {
	limit, touched  int
	maxBytes, bytes int // see Weigh
	rest            []Piece
	// blocked is set while the current piece must wait for other work.
	blocked bool
	// ended is set from End until the next step.
	ended bool
}

// NewBudget returns a Budget that allows limit objects and maxBytes per step.
func NewBudget(limit, maxBytes int) *Budget { return &Budget{limit: limit, maxBytes: maxBytes} }

// Begin starts a step.
func (b *Budget) Begin() { b.touched, b.bytes, b.ended = 0, 0, false }

// End ends the step after the current piece, even if it has touched only a few objects. Use it after a large one.
func (b *Budget) End() { b.ended = true }

// Weigh counts the bytes of objects that the step copies or formats. Once they reach the limit, it ends the step after the current piece.
func (b *Budget) Weigh(bytes int) {
	if b.bytes += bytes; b.bytes >= b.maxBytes {
		b.End()
	}
}

// Touch counts one object.
func (b *Budget) Touch() { b.touched++ }

// Touched returns how many objects the step has touched.
func (b *Budget) Touched() int { return b.touched }

// Room returns how many more objects the step may touch before it must end.
func (b *Budget) Room() int { return b.limit - MaxPiece - b.touched }

// Full reports whether the step must end.
func (b *Budget) Full() bool { return b.ended || b.Room() <= 0 }

// Fits reports whether work that can't be split, and touches n objects, may start now. It always may early in a step,
// because waiting would gain little.
func (b *Budget) Fits(n int) bool { return n <= b.Room() || b.touched < MaxPiece }

// Do runs work after everything that the current event has left unfinished. It may return before the work is
// done; use Then for what must come afterwards.
func (b *Budget) Do(work Piece) {
	if len(b.rest) > 0 || !b.finish(work) {
		b.rest = append(b.rest, work)
	}
}

// Then calls do, which must be short, once all earlier work is done.
func (b *Budget) Then(do func()) {
	if len(b.rest) == 0 {
		do()
		return
	}
	b.rest = append(b.rest, func() bool { do(); return true })
}

// Until delays all later work until happened returns true. Other work must cause that, and must not wait for
// this one in turn.
func (b *Budget) Until(happened func() bool) {
	b.Do(func() bool {
		b.blocked = !happened()
		return !b.blocked
	})
}

// Done reports whether the current event has no unfinished work.
func (b *Budget) Done() bool { return len(b.rest) == 0 }

// Each calls do for each item. It may continue in later steps.
func Each[T any](b *Budget, items []T, do func(T)) {
	b.Do(func() bool {
		if len(items) == 0 {
			return true
		}
		item := items[0]
		items = items[1:]
		do(item)
		return false
	})
}

// finish calls work until it is done or the budget is used up. It reports whether the work is done.
func (b *Budget) finish(work Piece) (done bool) {
	b.blocked = false
	for !b.Full() {
		b.Touch()
		if work() {
			return true
		}
		if len(b.rest) > 0 || b.blocked {
			break // the piece has added work, which comes first
		}
	}
	return false
}

// Pop removes the first item of a queue, and returns it. Unlike queue[1:], it doesn't keep the item in memory, where no limit would count it.
func Pop[T any](queue *[]T) T {
	first := (*queue)[0]
	clear((*queue)[:1])
	*queue = (*queue)[1:]
	return first
}

// Backlog holds unfinished work for later steps: the rest of an event, and the events that have arrived since.
// The zero value is empty.
type Backlog[E any] struct {
	rest    []Piece
	waiting []E
}

// Wait queues an event behind everything in the backlog.
func (l *Backlog[E]) Wait(event E) { l.waiting = append(l.waiting, event) }

// Waiting returns how many events are queued.
func (l *Backlog[E]) Waiting() int { return len(l.waiting) }

// Keep moves the current event's unfinished work to the front of the backlog.
func (l *Backlog[E]) Keep(b *Budget) {
	l.rest, b.rest = append(b.rest, l.rest...), nil
}

// Continue does as much as the step's budget allows, including waiting events, which it passes to handle. It
// reports whether the backlog is empty.
func (l *Backlog[E]) Continue(b *Budget, handle func(E)) (done bool) {
	for len(l.rest)+len(l.waiting) > 0 {
		if b.Full() {
			return false
		}
		if len(l.rest) > 0 {
			if b.finish(l.rest[0]) {
				Pop(&l.rest)
			}
		} else {
			handle(Pop(&l.waiting))
		}
		if !b.Done() {
			l.Keep(b) // goes before the rest of the backlog
		}
		if b.blocked {
			b.blocked = false
			return false
		}
	}
	return true
}
