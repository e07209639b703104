// Package hosttest has aliases for the parts of host/internal that tests outside host/ need. Only tests and the
// reference generator may import it. It makes no compatibility promises.
package hosttest
