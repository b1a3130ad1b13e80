package gateway

// dues orders asks by (due, id).
type dues []*ask

func (d dues) Len() int { return len(d) }
func (d dues) Less(i, j int) bool {
	return d[i].due < d[j].due || d[i].due == d[j].due && d[i].id < d[j].id
}
func (d dues) Swap(i, j int) {
	d[i], d[j] = d[j], d[i]
	d[i].pos, d[j].pos = i, j
}
func (d *dues) Push(x any) { a := x.(*ask); a.pos = len(*d); *d = append(*d, a) }
func (d *dues) Pop() any {
	a := (*d)[len(*d)-1]
	(*d)[len(*d)-1] = nil
	*d = (*d)[:len(*d)-1]
	a.pos = -1
	return a
}
