package link

import "context"

// slots matches answers to requests, and limits the requests in flight. Each request takes a slot, whose number comes back in the answer.
type slots[A any] struct {
	free    chan uint32
	answers []chan A
}

func newSlots[A any](n uint32) *slots[A] {
	s := &slots[A]{free: make(chan uint32, n)}
	for slot := range n {
		s.free <- slot
		s.answers = append(s.answers, make(chan A, 1))
	}
	return s
}

// ask waits for a free slot, calls send, and returns the answer. If the "over" channel is closed before the answer
// arrives, ask returns the "lost" argument as the answer. It fails only if ctx ends.
func (s *slots[A]) ask(ctx context.Context, over <-chan struct{}, lost A, send func(slot uint32)) (A, error) {
	result := make(chan A, 1)
	select {
	case slot := <-s.free:
		go func() { // hold the slot until the answer arrives, even if the caller has left
			send(slot)
			select {
			case got := <-s.answers[slot]:
				result <- got
			case <-over:
				result <- lost
			}
			s.free <- slot
		}()
	case <-ctx.Done():
	}
	select {
	case got := <-result:
		return got, nil
	case <-ctx.Done():
		return lost, ctx.Err()
	}
}

// deliver passes on an answer. It returns false if there's no such slot, or if the slot already has an answer.
func (s *slots[A]) deliver(slot uint32, answer A) bool {
	if int(slot) >= len(s.answers) {
		return false
	}
	select {
	case s.answers[slot] <- answer:
		return true
	default:
		return false
	}
}
