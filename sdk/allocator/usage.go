package allocator

import (
	"errors"
	"time"
)

// An Accountant is an Allocator that records what frameworks have used.
type Accountant interface {
	Usage(r UsageRequest) (Usage, error)
}

// ErrNoUsage means that an allocator doesn't record usage.
var ErrNoUsage = errors.New("the allocator doesn't record usage")

// UsageRequest asks for the records that overlap the time from Since to Until.
type UsageRequest struct {
	Now          time.Time
	Since, Until time.Time
	// Step is the minimum period that each record covers. If it's 0, each record covers the whole time range.
	Step time.Duration
}

// Usage is what frameworks have used during a time range.
type Usage struct {
	// Since and Until are the time range that the records cover. It can be wider than the requested range, because old records are coarse.
	Since   time.Time     `json:"since"`
	Until   time.Time     `json:"until"`
	Records []UsageRecord `json:"records"`
	// Prices has the price of one resource-hour by resource name, if the operator has set any. Currency is their unit.
	Prices   map[string]float64 `json:"prices,omitempty"`
	Currency string             `json:"currency,omitempty"`
}

// UsageRecord is what one framework has used in one role from Start to End.
type UsageRecord struct {
	Start     time.Time `json:"start"`
	End       time.Time `json:"end"`
	Role      string    `json:"role"`
	Principal string    `json:"principal,omitempty"`
	// Framework is the framework's name. Frameworks with the same name and principal share a record.
	Framework string `json:"framework"`
	// Hours has resource-hours by resource name. Memory and disk are in MB-hours.
	Hours map[string]float64 `json:"hours"`
}
