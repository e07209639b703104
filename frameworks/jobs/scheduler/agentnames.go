package scheduler

import (
	"cmp"
	"maps"
	"net/netip"
	"regexp"
	"strings"
	"unicode"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
)

const (
	// noHost is the placeholder host name for an agent that has no valid name or address. The name never resolves (RFC 6761).
	noHost = "invalid"
	// maxAttribute limits an attribute's value, in bytes, because jobs' regular expressions are matched against the value.
	maxAttribute = 4 << 10
)

var hostName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,253}$`)

// checkNames replaces or drops invalid values that an agent reports about itself. The host name and address go into the
// templates, variables and endpoints of tasks on other agents, where a newline or a quote could inject code. If only
// one of the two is valid, it's used for both. If neither is valid, the agent gets no tasks.
func checkNames(a *fleet.Agent) {
	host, address := validHost(a.Host), validHost(a.Address)
	a.Closed = a.Closed || host == "" && address == ""
	a.Host, a.Address = cmp.Or(host, address, noHost), cmp.Or(address, host, noHost)
	maps.DeleteFunc(a.Attributes, func(_, value string) bool {
		return len(value) > maxAttribute || strings.ContainsFunc(value, unicode.IsControl)
	})
	a.Attributes["hostname"] = a.Host
}

func validHost(text string) string {
	ip, err := netip.ParseAddr(text)
	if hostName.MatchString(text) || err == nil && (ip.Zone() == "" || hostName.MatchString(ip.Zone())) { // IPv6 zones can be any text
		return text
	}
	return ""
}
