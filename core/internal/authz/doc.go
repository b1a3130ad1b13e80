// Package authz applies the access policy to client calls.
//
// For each call.Authenticated, the gateway:
//  1. calls Check with a recently confirmed catalog, and again while a read waits and before it responds;
//  2. replaces the call by the result of OwnPush and ScopeMember;
//  3. runs it if Meter.Admit allows;
//  4. passes the outcome to Charge.Settle, and through FilterResult and FilterError.
//
// A denial does not depend on whether the named topic or subscription exists. Only callers with the monitor permission
// see other resources' names in errors. Each principal has its own producer names and member names, and cannot use
// another's producer ID.
package authz
