package stream

import "context"

// Pool has no effect. Use Open.
type Pool struct{}

// NewPool returns a Pool.
func NewPool(int) *Pool { return &Pool{} }

// Join has no effect.
func (*Pool) Join() {}

// Leave returns true.
func (*Pool) Leave() bool { return true }

// Limit has no effect.
type Limit struct{ Records, Bytes int }

// DefaultLimit returns a Limit.
func DefaultLimit() Limit { return Limit{} }

// New returns a stream without a ticket. Use Open.
func New(Limit, *Pool) *Stream { return Open(context.Background()) }
