// Package services implements Tapedeck's RPC services. A handler converts its request to a core/call
// request, passes it to the shard as the caller, and converts the result. Errors reach clients only in
// the forms of the API's error table.
package services
