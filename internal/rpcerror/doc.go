// Package rpcerror tells a server's error response from a failure to get a response.
// Only after the second can a call have taken effect without the server saying so.
package rpcerror
