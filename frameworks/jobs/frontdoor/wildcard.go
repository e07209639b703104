package frontdoor

import (
	"bytes"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// A host that has its own route is an exception to a wildcard route: the wildcard gets none of the host's requests or TLS handshakes.
// Exceptions are stored with the wildcard's configuration, so they apply even if the host's own configuration is dropped for lack of space.

// These limits keep a certificate list's lines under 64 KiB and 2,048 words. A longer line stops HAProxy from loading any team's changes.
const (
	maxExceptions      = 1000
	maxExceptionsBytes = 60 << 10
)

// exceptions maps each wildcard to the matching hosts that have their own routes.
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

// addExceptions keeps a job's wildcard routes from matching hosts that have their own routes. The routes must be sorted by host.
func (e *entry) addExceptions(routes []job.Route, all exceptions) {
	for _, r := range slices.CompactFunc(slices.Clone(routes), func(a, b job.Route) bool { return a.Host == b.Host }) {
		for _, host := range all[r.Host] {
			e.add("routes.map", "!"+host+"/ exact")
		}
	}
}

// filter returns the SNI filter for a host's certificate, and false if the filter is too long. A wildcard's filter must exclude
// hosts that have their own certificates. Otherwise, HAProxy would prefer the wildcard's ECDSA certificate to a host's RSA certificate.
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
