// Package join lets an agent exchange an expiring token for its own certificate, and renew that certificate.
//
// The masters need only a shared secret, the join key. Each master derives two things from it: a key that signs tokens,
// and a CA that signs agents' certificates. This CA is separate from the cluster's CA, and only the masters' listener
// for agents trusts it. So an agent can't pose as a master or a client, and the masters don't need the cluster CA's key.
//
// An agent's name is a hash of its public key, so the agent can't choose the name, and keeps it as long as it keeps the key.
//
// A token contains the cluster's CAs, so the agent verifies a master before it sends anything.
//
// Enrollment is a second way in, with a token from `mezzo cluster token`. The masters store these tokens in a shared document to
// count their uses. An enrolled agent gets the same kind of certificate, but keeps no token. A new master also gets the cluster
// key and a certificate from the cluster's CA. Registrar implements the masters' side, and package bootstrap the machine's.
//
// The package may import package auth for the audit log, but not the API, the configuration or the daemons.
package join
