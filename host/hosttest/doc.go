// Package hosttest has other names for the parts of host/internal that tests outside host/ need. Only tests and the generator of the
// reference may import it. It makes no promises.
package hosttest
