package errtext

// The code in rpcerror*.go tells a server's error response from a failure to get a response.
// A call without a response may have taken effect.
