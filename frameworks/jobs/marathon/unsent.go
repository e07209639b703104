package marathon

import "sync"

// maxUnsent limits the bytes of the events that a team's streams are writing. An event about a deployment lists all its apps twice, so it
// can have 350 KB.
const maxUnsent = 8 << 20

// unsent has the events that a team's streams are writing. Each stream makes its own, but most are the same, and those are kept only once.
// It's safe for concurrent use.
type unsent struct {
	mu     sync.Mutex
	byText map[string]*sharedText
	size   int
}

type sharedText struct {
	text  string
	users int
}

// add replaces the texts of events with shared ones, and reports whether there was room. If so, call remove once they're written.
func (u *unsent) add(events []event) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byText == nil {
		u.byText = map[string]*sharedText{}
	}
	for n, e := range events {
		shared := u.byText[e.text]
		if shared == nil {
			if u.size+len(e.text) > maxUnsent {
				u.release(events[:n])
				return false
			}
			shared = &sharedText{text: e.text}
			u.byText[e.text], u.size = shared, u.size+len(e.text)
		}
		shared.users++
		events[n].text = shared.text
	}
	return true
}

func (u *unsent) remove(events []event) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.release(events)
}

// release is remove for callers that hold mu.
func (u *unsent) release(events []event) {
	for _, e := range events {
		shared := u.byText[e.text]
		if shared.users--; shared.users == 0 {
			delete(u.byText, e.text)
			u.size -= len(e.text)
		}
	}
}
