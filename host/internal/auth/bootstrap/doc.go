// Package bootstrap establishes trust for the `mezzo cluster` commands. It creates a cluster's CA, manages its tokens, and
// exchanges a token for a machine's certificates. Package join implements the masters' side, and renews agents' certificates.
//
// A token contains the fingerprint of the cluster's CA. A joining machine downloads the CA from an unverified master and
// checks the fingerprint. It then sends the token's secret only over a connection that it has verified with that CA.
//
// A machine is identified by its agent's key, which is saved before the first request, so a repeated join doesn't count twice.
//
// Only commands may import the package. The daemons don't need it.
package bootstrap
