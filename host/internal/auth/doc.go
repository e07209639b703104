// Package auth authenticates requests with an Authenticator, and authorizes them with the configured authorizer. Both
// happen before a request reaches a state machine.
//
// It may import the plain types in sdk/authorizer and sdk/authenticator, and packages in internal, but no plugin code and no gRPC: plugins are interfaces.
package auth
