// Package bootstrap is what the `mezzo cluster` commands do to establish trust: it creates a cluster's CA, manages its tokens, and trades
// a token for a machine's certificates. Package join has the masters' side, and renews what agents get here.
//
// A token has the fingerprint of the cluster's CA. A machine gets the CA from a master that it can't verify yet, checks the fingerprint,
// and sends the token's secret only over a connection that this CA vouches for.
//
// A machine is known by its agent's key, which is on disk before the first request. So a join that is repeated doesn't count twice.
//
// Only commands may import the package. The daemons don't need it.
package bootstrap
