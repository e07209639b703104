// Package opa is an authorizer that uses Rego policies
// (https://www.openpolicyagent.org/docs/policy-language).
//
// It compiles a directory of .rego files, which can also have .json and .yaml data files. The policies
// define package mezzo.authz, or another one if configured, with these rules:
//   - allow is true if the action is allowed. Otherwise it's denied.
//   - deny is a set of strings. If it isn't empty, the action is denied no matter what allow says, and the
//     strings are the reason.
//   - reason is an optional set of strings. They are the reason for allowing the action.
//
// Policies read input.subject (principal, claims, authenticated), input.action (Mesos's name, such as
// run_task), input.kind (the kind of object, such as task) and input.object (the object's fields). Package
// authorizer of the SDK documents the kind of object that each action has, and the fields of each kind.
//
// When a file changes, the directory is loaded again. If the new policies don't compile, the previous ones
// stay active and the host reports the problem. Tests (*_test.rego) aren't loaded.
//
// With the setting shared, the policies come from the plugin's document "policies" once that exists, and the shared teams are laid
// over their data. A revision identifies the policies' own files, so it stays the same when only the teams change.
//
// The package also implements authorizer.PolicyTools, which run tests, check policies, measure test
// coverage and explain decisions. Each call loads the policies it needs.
//
// The package imports OPA, fsnotify, the SDK, policyset and policyschema.
package opa
