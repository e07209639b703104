package web

import (
	"cmp"
	"fmt"
	"iter"
	"net/url"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/web/census"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Limits on what a page is sent.
const (
	pageSize = 50   // rows of a table
	maxItems = 50   // labels, roles and so on of one object
	maxText  = 2000 // bytes of a command or a message
)

// object is a JSON object.
type object map[string]any

// ref is what a link needs.
type ref struct {
	ID   string `json:"id"`
	Name string `json:"name"`
}

// tablePage returns the page of a table that the parameters `page` and `size` select. Each row is a part of its own, and
// `order` lists their names.
func tablePage[T any](params url.Values, total int, all iter.Seq[T], row func(T) (key string, value any)) parts {
	size, _ := strconv.Atoi(params.Get("size"))
	if size < 1 || size > pageSize {
		size = pageSize
	}
	page, _ := strconv.Atoi(params.Get("page"))
	page = max(0, min(page, (total-1)/size))
	p, order, skip := make(parts, size+3), []string{}, page*size
	for x := range all {
		if skip--; skip >= 0 {
			continue
		}
		key, value := row(x)
		p["#"+key] = value
		if order = append(order, "#"+key); len(order) == size {
			break
		}
	}
	p["total"], p["page"], p["order"] = listed{total, total}, page, order
	return p
}

// sorting returns the order that the parameters `sort` and `reverse` select. The default has the name "".
func sorting[T any](params url.Values, orders map[string]func(a, b T) int) func(a, b T) int {
	compare, ok := orders[params.Get("sort")]
	if !ok {
		compare = orders[""]
	}
	if params.Has("reverse") {
		return func(a, b T) int { return compare(b, a) }
	}
	return compare
}

// compareNames sorts node-9 before node-10.
func compareNames(a, b string) int {
	stem := func(s string) string {
		for s != "" && s[len(s)-1] >= '0' && s[len(s)-1] <= '9' {
			s = s[:len(s)-1]
		}
		return s
	}
	return cmp.Or(cmp.Compare(stem(a), stem(b)), cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}

// wanted reports whether a value passes a filter, which may be empty.
func wanted(filter, value string) bool { return filter == "" || filter == value }

// millis returns a Unix time in milliseconds, or 0 for the zero time.
func millis(t time.Time) int64 { return max(0, t.UnixMilli()) }

func text(s string) string { return display.Excerpt(s, maxText) }

// some describes the first items of a list, and says how many more there are.
func some[T any](all []T, describe func(T) string) []string {
	out := []string{}
	for _, x := range all[:min(len(all), maxItems)] {
		out = append(out, describe(x))
	}
	if more := len(all) - maxItems; more > 0 {
		out = append(out, fmt.Sprintf("and %d more", more))
	}
	return out
}

func labels(all *mesos.Labels) []string {
	return some(all.GetLabels(), func(l *mesos.Label) string { return census.Short(l.GetKey()) + "=" + census.Short(l.GetValue()) })
}
