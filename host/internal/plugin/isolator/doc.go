// Package isolator calls isolator plugins. Calls survive restarts of the plugin, because they are repeated with the
// same operation ID. The package tells each new process of a plugin which containers exist, and rejects plans that an
// agent couldn't carry out safely. Each version of the contract has its own file.
//
// Errors are of type *sdk.Error and begin with the plugin's name. Calls that change something wait until their context
// ends if the plugin is down.
package isolator
