// Package ulimit parses the values of `docker run --ulimit`. It imports only the standard library, so the job scheduler's core can use it.
package ulimit

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// names are the limits of setrlimit(2).
var names = strings.Fields("AS CORE CPU DATA FSIZE LOCKS MEMLOCK MSGQUEUE NICE NOFILE NPROC RSS RTPRIO RTTIME SIGPENDING STACK")

// Limit is a resource limit for setrlimit(2). A value of math.MaxUint64 means unlimited.
type Limit struct {
	// Name is in capitals and has no prefix, such as NOFILE.
	Name       string
	Soft, Hard uint64
}

// Parse takes NAME=SOFT[:HARD], where -1 means no limit.
func Parse(text string) (Limit, error) {
	name, values, _ := strings.Cut(text, "=")
	l := Limit{Name: strings.ToUpper(name)}
	if !slices.Contains(names, l.Name) {
		return l, fmt.Errorf("unknown limit %.80q", name)
	}
	soft, hard, both := strings.Cut(values, ":")
	if !both {
		hard = soft
	}
	var softErr, hardErr error
	l.Soft, softErr = number(soft)
	l.Hard, hardErr = number(hard)
	switch {
	case cmp.Or(softErr, hardErr) != nil:
		return l, errors.New("want NAME=SOFT:HARD")
	case l.Soft > l.Hard:
		return l, errors.New("the soft limit is above the hard limit")
	}
	return l, nil
}

func number(text string) (uint64, error) {
	if text == "-1" {
		return math.MaxUint64, nil
	}
	return strconv.ParseUint(text, 10, 64)
}
