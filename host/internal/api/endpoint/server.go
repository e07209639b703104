package endpoint

import (
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/server"
)

// Limits are the limits on what a client may send.
type Limits = server.Limits

// DefaultLimits returns the limits of every listener.
func DefaultLimits() Limits { return server.DefaultLimits() }

// Guard wraps a handler to protect it and its listener from malicious requests. It limits request bodies and refuses
// cross-origin requests that could change something.
//
// Set loopback if the listener is on a loopback address. Guard then also refuses unknown names in the Host header, so
// that a web page can't reach a daemon on the browser's machine. The hosts argument lists extra names to accept.
func Guard(next http.Handler, limits Limits, loopback bool, hosts ...string) http.Handler {
	cross := http.NewCrossOriginProtection()
	cross.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		refuse(w, http.StatusForbidden, "Cross-origin requests may not change anything")
	}))
	next = cross.Handler(next)
	if loopback {
		next = checkHost(next, hosts)
	}
	// Refused requests need the limits, too, because the server reads the rest of their bodies.
	return server.Limit(next, limits, func(w http.ResponseWriter, text string, status int) { refuse(w, status, "%s", text) })
}

func refuse(w http.ResponseWriter, status int, format string, args ...any) {
	w.Header().Set("Connection", "close")
	Fail(w, Errorf(status, format, args...))
}

func checkHost(next http.Handler, hosts []string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "" && !isLoopbackHost(r.Host) && !slices.Contains(hosts, hostname(r.Host)) {
			refuse(w, http.StatusForbidden,
				"This listener is on loopback and doesn't accept requests for the host '%s'; use localhost", hostname(r.Host))
			return
		}
		next.ServeHTTP(w, r)
	})
}

func isLoopbackHost(hostport string) bool {
	host := hostname(hostport)
	if ip := net.ParseIP(host); ip != nil {
		return ip.IsLoopback()
	}
	return host == "localhost" || strings.HasSuffix(host, ".localhost")
}

// hostname returns the name in a Host header in lower case, without the port, brackets or a final dot.
func hostname(hostport string) string {
	host, _, err := net.SplitHostPort(hostport)
	if err != nil {
		host = strings.TrimSuffix(strings.TrimPrefix(hostport, "["), "]")
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}
