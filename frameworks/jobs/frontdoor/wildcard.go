package frontdoor

import (
	"bytes"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// A wildcard route gets neither the requests nor the TLS handshakes for a host that has its own route, whatever that route's path
// and certificate. The wildcard's own entries list these exceptions, so that they apply even if the other host's entries don't fit.

// HAProxy rejects a certificate list with a line of 64 KiB or 2,048 words, and would then stop loading changes for all teams.
const (
	maxExceptions      = 1000
	maxExceptionsBytes = 60 << 10
)

// exceptions maps each wildcard to the exact hosts of routes that it would otherwise cover.
type exceptions map[string][]string

// exceptionsOf returns the exceptions for all wildcards. routes must be sorted by host.
func exceptionsOf(routes []Route) exceptions {
	all := exceptions{}
	for n, r := range routes {
		if wildcard := job.WildcardOf(r.Host); wildcard != "" && (n == 0 || routes[n-1].Host != r.Host) {
			all[wildcard] = append(all[wildcard], r.Host)
		}
	}
	return all
}

// addExceptions keeps a job's wildcard routes from getting the requests for exact hosts. routes must be sorted by host.
func (e *entry) addExceptions(routes []job.Route, all exceptions) {
	for _, r := range slices.CompactFunc(slices.Clone(routes), func(a, b job.Route) bool { return a.Host == b.Host }) {
		for _, host := range all[r.Host] {
			e.add("routes.map", "!"+host+"/ exact")
		}
	}
}

// filter returns the SNI filter for a host's certificate. Without the exceptions, HAProxy would even prefer a
// wildcard's ECDSA certificate to an exact host's RSA certificate. fits is false if there are too many exceptions.
func (all exceptions) filter(host string, certificates map[string][]byte) (_ string, fits bool) {
	words := []string{host}
	for _, exact := range all[host] {
		if !bytes.Equal(certificates[exact], certificates[host]) {
			words = append(words, "!"+exact)
		}
	}
	text := strings.Join(words, " ")
	return text, len(words)-1 <= maxExceptions && len(text) <= maxExceptionsBytes
}
