// Package authorizer calls authorizer plugins. It limits how long a call may take and rejects answers that don't fit
// the question. Each version of the contract has its own file. Package policytools calls the optional tools for policy authors.
//
// Errors are of type *sdk.Error and begin with the plugin's name. While the plugin is down, they wrap
// pluginhost.ErrDown and have the code sdk.Unavailable. Callers must treat an error as a denial.
package authorizer
