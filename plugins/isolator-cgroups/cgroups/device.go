//go:build linux

package cgroups

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// rule allows containers to use devices.
type rule struct {
	kind         byte // c or b
	major, minor int64
	access       string // letters of rwm
}

const (
	anyNumber  = -1
	everything = "rwm"
)

// usualDevices are those that every container may use. They can't reach hardware or other containers. Containers can make
// any device file, but only open the ones that are allowed.
var usualDevices = []rule{
	{'c', anyNumber, anyNumber, "m"},
	{'b', anyNumber, anyNumber, "m"},
	{'c', 1, 3, everything},           // null
	{'c', 1, 5, everything},           // zero
	{'c', 1, 7, everything},           // full
	{'c', 1, 8, everything},           // random
	{'c', 1, 9, everything},           // urandom
	{'c', 5, 0, everything},           // tty
	{'c', 5, 1, everything},           // console
	{'c', 5, 2, everything},           // ptmx
	{'c', 136, anyNumber, everything}, // pts/*
}

// rulesOf returns the rules for a container: the usual devices and those of its plan.
func rulesOf(devices []isolator.Device) ([]rule, error) {
	rules := slices.Clone(usualDevices)
	for _, d := range devices {
		r := rule{kind: 'c', major: d.Major, minor: d.Minor, access: d.Access}
		switch d.Type {
		case "c", "u":
		case "b":
			r.kind = 'b'
		case "p":
			continue // a named pipe
		default:
			return nil, sdk.Errorf(sdk.InvalidArgument, "device %s has the unknown type %q", d.Path, d.Type)
		}
		r.access = cmp.Or(r.access, everything)
		rules = append(rules, r)
	}
	return rules, nil
}

// String returns the rule as version 1 expects it, such as "c 136:* rwm".
func (r rule) String() string {
	number := func(n int64) string {
		if n == anyNumber {
			return "*"
		}
		return strconv.FormatInt(n, 10)
	}
	return string(r.kind) + " " + number(r.major) + ":" + number(r.minor) + " " + r.access
}

// texts returns the rules as version 1 expects them.
func texts(rules []rule) []string {
	out := make([]string, len(rules))
	for i, r := range rules {
		out[i] = r.String()
	}
	return out
}

// allows returns the access as bits of the kernel's interface for programs.
func (r rule) allows() int32 {
	var bits int32
	for bit, letter := range []string{"m", "r", "w"} {
		if strings.Contains(r.access, letter) {
			bits |= 1 << bit
		}
	}
	return bits
}
