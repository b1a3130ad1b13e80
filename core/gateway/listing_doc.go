package gateway

// The code in listing*.go finds a page of the catalog's topics or subscriptions, at a cost that depends on the page and not on
// the size of the catalog. It keeps a sorted index for each order, and renews that when the catalog's list has changed.
//
// The caller passes the list as the catalog has returned it. The catalog never changes such a list or its items.
