// Package convert has what the converters of all plugin contracts need.
package convert

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// List converts the elements of a list. An empty list becomes nil.
func List[A, B any](list []A, f func(A) B) []B {
	if len(list) == 0 {
		return nil
	}
	out := make([]B, len(list))
	for i, x := range list {
		out[i] = f(x)
	}
	return out
}

// TryList is List for elements that can be invalid. It stops at the first error.
func TryList[A, B any](list []A, f func(A) (B, error)) ([]B, error) {
	var err error
	out := List(list, func(x A) (y B) {
		if err == nil {
			y, err = f(x)
		}
		return y
	})
	return out, err
}

// Map converts the values of a map. An empty map becomes nil.
func Map[A, B any](m map[string]A, f func(A) B) map[string]B {
	out, _ := TryMap(m, func(x A) (B, error) { return f(x), nil })
	return out
}

// TryMap is Map for values that can be invalid. It stops at the first error.
func TryMap[A, B any](m map[string]A, f func(A) (B, error)) (out map[string]B, err error) {
	if len(m) > 0 {
		out = make(map[string]B, len(m))
	}
	for key, x := range m {
		if out[key], err = f(x); err != nil {
			return nil, fmt.Errorf("%q: %w", key, err)
		}
	}
	return out, nil
}

// ToOptional encodes a value that can be missing.
func ToOptional[A, B any](x *A, f func(A) *B) *B {
	if x == nil {
		return nil
	}
	return f(*x)
}

// FromOptional decodes a message that can be missing.
func FromOptional[A, B any](p *A, f func(*A) B) *B {
	if p == nil {
		return nil
	}
	x := f(p)
	return &x
}

// TimeToProto encodes a time. The zero time becomes nil.
func TimeToProto(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}

// TimeFromProto decodes a time. nil becomes the zero time.
func TimeFromProto(p *timestamppb.Timestamp) time.Time {
	if p == nil {
		return time.Time{}
	}
	return p.AsTime()
}

// DurationToProto encodes a duration. 0 becomes nil.
func DurationToProto(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(d)
}

// DurationFromProto decodes a duration. nil becomes 0.
func DurationFromProto(p *durationpb.Duration) time.Duration { return p.AsDuration() }

// TextToProto converts a string that need not be UTF-8.
func TextToProto(s string) []byte { return []byte(s) }

// TextFromProto is the reverse of TextToProto.
func TextFromProto(b []byte) string { return string(b) }
