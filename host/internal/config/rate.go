package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
)

// Rate is a number of events per duration, such as "2/10m". Empty means no limit.
type Rate string

// Interval returns the time between two events. It's 0 if the rate is empty or invalid.
func (r Rate) Interval() time.Duration {
	events, per, _ := strings.Cut(string(r), "/")
	n, badNumber := strconv.Atoi(events)
	d, badDuration := parseDuration(per)
	if badNumber != nil || badDuration != nil || n <= 0 {
		return 0
	}
	return d / time.Duration(n)
}

func rate(name string, to *Rate) field {
	return text(name, (*string)(to)).and(func() error {
		if to.Interval() == 0 {
			return fmt.Errorf("%q is not a rate such as \"1/10m\"", *to)
		}
		return nil
	})
}

// RateLimit is a rate_limit block. It slows down the calls of a principal's frameworks.
type RateLimit struct {
	// Principal is "*" for all that have no block, together.
	Principal string
	// Rate is how many calls get through in a given time, such as "50/1s". By default, there is no limit.
	Rate Rate
	// Capacity is how many calls can wait. Further ones get status 503.
	Capacity int
}

func newRateLimit(principal string) RateLimit { return RateLimit{Principal: principal, Capacity: 1000} }

func (l *RateLimit) fields() []field {
	return []field{rate("rate", &l.Rate), count("capacity", &l.Capacity, 0)}
}

// takeRateLimits reads the rate_limit blocks, and removes them from the content.
func (m *Master) takeRateLimits(content *hcl.BodyContent, eval *hcl.EvalContext) (diags hcl.Diagnostics) {
	for _, block := range content.Blocks.OfType("rate_limit") {
		l := newRateLimit(block.Labels[0])
		_, bad := decode(block.Body, eval, l.fields())
		if slices.ContainsFunc(m.RateLimits, func(other RateLimit) bool { return other.Principal == l.Principal }) {
			bad = append(bad, mistake(block.DefRange, "Duplicate rate_limit block", "Only one is allowed for each principal."))
		}
		m.RateLimits, diags = append(m.RateLimits, l), append(diags, bad...)
	}
	content.Blocks = slices.DeleteFunc(content.Blocks, func(b *hcl.Block) bool { return b.Type == "rate_limit" })
	return diags
}
