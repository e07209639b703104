package resource

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
)

// Range is the integers from Begin to End, including both.
type Range struct{ Begin, End uint64 }

// Ranges is a set of integers, stored as sorted ranges that neither overlap nor touch. Make one with
// NewRanges, and don't modify it.
type Ranges []Range

// NewRanges sorts and merges ranges. It returns an error if a range ends before it begins, if ranges
// overlap, or if they hold more integers than a Scalar can count.
func NewRanges(in ...Range) (Ranges, error) {
	sorted := slices.Clone(in)
	slices.SortFunc(sorted, func(a, b Range) int { return cmp.Compare(a.Begin, b.Begin) })
	for i, r := range sorted {
		if r.Begin > r.End {
			return nil, fmt.Errorf("range [%d-%d] ends before it begins", r.Begin, r.End)
		}
		if i > 0 && sorted[i-1].End >= r.Begin {
			return nil, fmt.Errorf("ranges [%d-%d] and [%d-%d] overlap", sorted[i-1].Begin, sorted[i-1].End, r.Begin, r.End)
		}
	}
	merged := Ranges(trimmed(coalesce(sorted), len(in)))
	return merged, merged.checkSize()
}

// checkSize returns an error if there are more integers than a Scalar can count. Cardinality relies on
// this.
func (r Ranges) checkSize() error {
	var n uint64
	for _, x := range r {
		width := x.End - x.Begin
		if width >= math.MaxInt64/scalarUnit || n+width+1 > math.MaxInt64/scalarUnit {
			return fmt.Errorf("ranges %s: %w", r, ErrOverflow)
		}
		n += width + 1
	}
	return nil
}

// coalesce merges ranges that overlap or touch. They must be sorted by Begin. It reuses the slice.
func coalesce(sorted []Range) []Range {
	if len(sorted) < 2 {
		return sorted
	}
	out := sorted[:1]
	for _, r := range sorted[1:] {
		last := &out[len(out)-1]
		if last.End == math.MaxUint64 || r.Begin <= last.End+1 {
			last.End = max(last.End, r.End)
			continue
		}
		out = append(out, r)
	}
	return out
}

// Cardinality returns the number of integers in the set.
func (r Ranges) Cardinality() uint64 {
	var n uint64
	for _, x := range r {
		n += x.End - x.Begin + 1
	}
	return n
}

// Contains reports whether every integer of o is in r. It doesn't allocate.
func (r Ranges) Contains(o Ranges) bool {
	i := 0
	for _, x := range o {
		for i < len(r) && r[i].End < x.Begin {
			i++
		}
		if i == len(r) || x.Begin < r[i].Begin || x.End > r[i].End {
			return false
		}
	}
	return true
}

// Overlaps reports whether r and o have an integer in common.
func (r Ranges) Overlaps(o Ranges) bool {
	for i, j := 0, 0; i < len(r) && j < len(o); {
		switch {
		case r[i].End < o[j].Begin:
			i++
		case o[j].End < r[i].Begin:
			j++
		default:
			return true
		}
	}
	return false
}

// union returns the integers that are in r or o.
func (r Ranges) union(o Ranges) Ranges {
	all := make([]Range, 0, len(r)+len(o))
	for _, x := range o { // both are sorted, and sorting thousands of ranges again would take a millisecond
		n := 0
		for n < len(r) && r[n].Begin < x.Begin {
			n++
		}
		all, r = append(append(all, r[:n]...), x), r[n:]
	}
	all = append(all, r...)
	return trimmed(coalesce(all), len(all)/2) // a little spare capacity isn't worth a copy
}

// minus returns the integers of r that aren't in o.
func (r Ranges) minus(o Ranges) Ranges {
	out, j := make(Ranges, 0, len(r)+len(o)), 0 // each range of o can split one of r
	for _, x := range r {
		begin, rest := x.Begin, true
		for j < len(o) && o[j].End < begin {
			j++
		}
		for k := j; k < len(o) && o[k].Begin <= x.End; k++ {
			if o[k].Begin > begin {
				out = append(out, Range{begin, o[k].Begin - 1})
			}
			if o[k].End >= x.End {
				rest = false
				break
			}
			begin = o[k].End + 1
		}
		if rest {
			out = append(out, Range{begin, x.End})
		}
	}
	if len(out) == 0 {
		return nil
	}
	return trimmed(out, cap(out)/2)
}

// String returns text like [1-5,8-8].
func (r Ranges) String() string { return string(r.appendTo(nil)) }

func (r Ranges) appendTo(b []byte) []byte {
	b = append(b, '[')
	for i, x := range r {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendUint(b, x.Begin, 10)
		b = append(b, '-')
		b = strconv.AppendUint(b, x.End, 10)
	}
	return append(b, ']')
}
