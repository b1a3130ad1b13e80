'use strict';
// The page's program. It reads the data element and draws; it sends nothing anywhere.
// Moments are nanoseconds since the run began; [view.from, view.to) is what is seen.
(() => {
const D = JSON.parse(document.getElementById('data').textContent)
const $ = id => document.getElementById(id)
const css = name => getComputedStyle(document.documentElement).getPropertyValue(name).trim()
const label = 100             // pixels left of the lanes, for names
const gutter = 16             // pixels right of the lanes, so that the last events are visible
const mostDrawn = 6000        // packets drawn at once; of more, some
const view = {from: 0, to: Math.max(D.end, 1), at: 0}
let chosen = null
let shape = null              // where lanes are, of the last drawing

// ---- events: everything that can be clicked on -------------------------------
const T = i => D.texts[i]
const events = []
const add = e => { e.id = events.length; events.push(e); return e }
const marks = D.marks.map(m => add({type: 'mark', at: m[0], to: m[0], node: m[1], kind: T(m[2]), text: T(m[3]),
  groups: m[4] < 0 ? [] : [m[4]]})).sort((a, b) => a.at - b.at)
const calls = D.calls.map(c => add({type: 'call', at: c[0], to: c[1] < 0 ? D.end : c[1], node: c[2], client: T(c[3]),
  kind: T(c[4]), text: T(c[5]), outcome: T(c[6]) || 'open', answer: T(c[7]), groups: null}))
const leads = D.leads.map(l => add({type: 'lead', at: l[0], to: l[1], node: l[2], kind: 'lead', groups: [l[3]],
  term: l[4], text: 'leads ' + D.groups[l[3]] + ' in term ' + l[4]}))
const packets = D.packets.map(p => add({type: 'packet', at: p[0], to: p[1], node: p[2], peer: p[3], lost: p[4] === 1,
  kind: T(p[5]), text: T(p[6]), groups: p.slice(7)})).sort((a, b) => a.at - b.at)
const verdictCalls = []
for (const f of D.failures)
  for (const c of f.calls)
    verdictCalls.push(add({type: 'verdict', at: c.from, to: c.to < 0 ? D.end : c.to, node: -1, kind: f.name,
      text: c.text, groups: null}))
if (D.brokenAt >= 0)
  verdictCalls.push(add({type: 'verdict', at: D.brokenAt, to: D.brokenAt, node: -1, kind: 'invariant', text: D.why,
    groups: null}))
const outcomeRows = ['succeeded', 'rejected', 'unknown']
for (const c of calls) c.row = {ok: 0, refused: 1}[c.outcome] ?? 2
const failedNodes = new Set()
for (const n of D.nodes) if (!D.passed && new RegExp('(^|[^a-z0-9])' + n + '([^0-9]|$)').test(D.why)) failedNodes.add(n)

// What each node was, as intervals: 'up' or 'paused'; between them it was down.
const lives = D.nodes.map(() => [])
for (const m of marks) {
  if (m.node < 0) continue
  const l = lives[m.node], open = l.length && l[l.length - 1].to === null ? l[l.length - 1] : null
  const end = () => { if (open) open.to = m.at }
  const begin = was => { end(); l.push({at: m.at, to: null, was}) }
  if (m.kind === 'start') begin('up')
  else if (m.kind === 'crash') end()
  else if (m.kind === 'pause') begin('paused')
  else if (m.kind === 'resume' && open) begin('up')
}

// ---- what is shown ----------------------------------------------------------
const packetKinds = [...new Set(packets.map(p => p.kind))].sort()
const off = new Set(['packet'])
const filter = {group: -1, node: -1, find: ''}
const shows = e => {
  if (off.has(e.type) || e.type === 'packet' && off.has('packet ' + e.kind)) return false
  if (filter.node >= 0 && e.node !== filter.node && e.peer !== filter.node && e.node >= 0) return false
  if (filter.group >= 0 && e.groups && e.type !== 'mark' && !e.groups.includes(filter.group)) return false
  if (filter.group >= 0 && e.type === 'mark' && e.groups.length && !e.groups.includes(filter.group)) return false
  if (filter.group >= 0 && e.type === 'call' && !concerns(e.text, D.groups[filter.group])) return false
  if (filter.find && !(e.kind + ' ' + e.text + ' ' + (e.client || '') + ' ' + (e.answer || '')).includes(filter.find))
    return false
  return true
}
// A call concerns a partition if it names it, or its topic without a partition.
const concerns = (text, group) => {
  const slash = group.lastIndexOf('/')
  return slash < 0 || text.includes(group) || text.startsWith(group.slice(0, slash))
}
const lineShows = l => {
  if (filter.node >= 0 && l.node >= 0 && l.node !== filter.node) return false
  if (filter.group < 0 || l.group === filter.group) return true
  const g = D.groups[filter.group], slash = g.lastIndexOf('/')
  return slash > 0 && l.kind === 'cursor' && l.name.startsWith(g.slice(0, slash) + '/') &&
    l.name.endsWith(' ' + g.slice(slash + 1))
}
const hue = g => 'hsl(' + (g * 67 + 200) % 360 + ' 65% 50%)'
const groupColour = g => g < 0 ? css('--dim') : hue(g)

// ---- drawing ----------------------------------------------------------------
const prepare = (canvas, height) => {
  const ratio = window.devicePixelRatio || 1, width = canvas.clientWidth || canvas.parentElement.clientWidth
  if (height) canvas.style.height = height + 'px'
  else height = canvas.clientHeight
  canvas.width = Math.round(width * ratio)
  canvas.height = Math.round(height * ratio)
  const g = canvas.getContext('2d')
  g.setTransform(ratio, 0, 0, ratio, 0, 0)
  g.clearRect(0, 0, width, height)
  g.font = '11px system-ui, sans-serif'
  return {g, width, height}
}
const xOf = (t, width) => label + (t - view.from) / (view.to - view.from) * (width - label - gutter)
const tOf = (x, width) => view.from + (x - label) / (width - label - gutter) * (view.to - view.from)
const seconds = t => (t / 1e9).toFixed(6) + ' s'

const layout = width => {
  const rows = filter.group < 0 ? D.groups.length : 1
  // The lanes of clients come first, and have no rows for leaders.
  const clients = D.clients || 0, clientLane = 30 + outcomeRows.length * 11, nodeLane = clientLane + 8 + rows * 5
  const top = n => 40 + Math.min(n, clients) * clientLane + Math.max(n - clients, 0) * nodeLane
  return {width, rows, top, height: top(D.nodes.length), wire: n => n < 0 ? 22 : top(n) + 12,
    isClient: n => n < clients,
    leadY: (n, g) => top(n) + 27 + (filter.group < 0 ? g : 0) * 5,
    callY: (n, r) => top(n + 1) - 3 - (outcomeRows.length - r) * 11}
}
const signs = {crash: ['✕', '--bad'], start: ['▲', '--good'], pause: ['‖', '--ink'], resume: ['▸', '--good'],
  network: ['◆', ''], clock: ['◷', ''], notice: ['●', ''], election: ['★', ''], phase: ['▮', ''], client: ['◇', '']}
const signColour = {network: '#e08a00', clock: '#8a5cd6', notice: '#c2418f', phase: '#69717f', client: '#2f7ed8'}
const outcomeColour = {ok: '#2f9e58', refused: '#e08a00', unknown: '#c2418f', open: '#98a1b0'}

function drawLanes() {
  const canvas = $('lanes'), s = layout(canvas.clientWidth || canvas.parentElement.clientWidth)
  const {g, width} = prepare(canvas, s.height)
  s.width = width
  shape = s
  for (let n = 0; n < D.nodes.length; n++) {
    g.fillStyle = failedNodes.has(D.nodes[n]) ? css('--bad') : css('--ink')
    g.font = 'bold 12px system-ui, sans-serif'
    g.fillText(D.nodes[n], 6, s.wire(n) + 4)
    g.font = '10px system-ui, sans-serif'
    g.fillStyle = css('--dim')
    g.textAlign = 'right'
    if (!s.isClient(n)) g.fillText('leader of', label - 8, s.leadY(n, 0) + s.rows * 2.5 + 3)
    outcomeRows.forEach((name, row) => g.fillText(name, label - 8, s.callY(n, row) + 6))
    g.textAlign = 'left'
    g.strokeStyle = css('--rule')
    line(g, 0, s.top(n) - 2, width, s.top(n) - 2)
    drawLife(g, s, n)
  }
  g.fillStyle = css('--dim')
  g.font = 'bold 12px system-ui, sans-serif'
  g.fillText('cluster', 6, s.wire(-1) + 4)
  axis(g, width)
  g.save()
  g.beginPath()
  g.rect(label, 0, width - label, s.height)
  g.clip()
  const drawn = drawPackets(g, s)
  drawLeads(g, s)
  drawCalls(g, s)
  drawVerdict(g, s)
  drawMarks(g, s)
  drawChosen(g, s)
  g.strokeStyle = css('--ink')
  g.setLineDash([2, 3])
  line(g, xOf(view.at, width), 0, xOf(view.at, width), s.height)
  g.setLineDash([])
  g.restore()
  $('where').textContent = seconds(view.from) + ' to ' + seconds(view.to) + (drawn || '')
}
const line = (g, x0, y0, x1, y1) => { g.beginPath(); g.moveTo(x0, y0); g.lineTo(x1, y1); g.stroke() }
const seen = e => e.to >= view.from && e.at <= view.to

const stateColor = {up: '#2f9e5866', paused: '#e0a00055', down: '#69717f33'}
function drawLife(g, s, n) {
  const paint = (state, from, to) => {
    const a = Math.max(xOf(from, s.width), label), b = Math.min(xOf(to, s.width), s.width)
    if (b <= a) return
    g.fillStyle = stateColor[state]
    if (state === 'up') g.fillRect(a, s.wire(n) - 3, b - a, 6)
    else g.fillRect(a, s.top(n) - 2, Math.max(b - a, 1), s.top(n + 1) - s.top(n))
  }
  let end = 0
  for (const l of lives[n]) {
    paint('down', end, l.at)
    end = l.to ?? D.end
    paint(l.was, l.at, end)
  }
  paint('down', end, D.end)
}
function drawLeads(g, s) {
  for (const e of leads) {
    if (!seen(e) || !shows(e)) continue
    const a = xOf(e.at, s.width), b = xOf(e.to, s.width), grp = e.groups[0]
    g.fillStyle = hue(grp)
    g.fillRect(a, s.leadY(e.node, grp), Math.max(b - a, 1.5), filter.group < 0 ? 4 : 5)
    if (filter.group >= 0 && b - a > 40) {
      g.fillStyle = css('--dim')
      g.font = '9px system-ui, sans-serif'
      g.fillText('term ' + e.term, Math.max(a, label) + 2, s.leadY(e.node, grp) - 1)
    }
  }
}
// A request is a pale bar that ends in a tick at its response. Requests are named where there is room.
function drawCalls(g, s) {
  const list = calls.filter(e => seen(e) && shows(e)), sparse = list.length <= 100
  const tick = sparse ? 4 : 1
  g.font = '10px system-ui, sans-serif'
  for (const e of list) {
    const a = xOf(e.at, s.width), b = xOf(e.to, s.width), y = s.callY(e.node, e.row)
    g.fillStyle = outcomeColour[e.outcome] || css('--dim')
    g.globalAlpha = sparse ? 0.4 : 0.1
    g.fillRect(a, y + 1, b - a, 3)
    g.globalAlpha = 1
    g.fillRect(b - tick / 2, y - 1.5, tick, 8)
    if (!sparse) continue
    const end = b + 8 + g.measureText(e.kind).width
    const inTheWay = o => o !== e && o.node === e.node && o.row === e.row && o.to >= e.to && xOf(o.at, s.width) < end
    if (end < s.width && !list.some(inTheWay)) g.fillText(e.kind, b + 5, y + 6)
  }
}
function drawPackets(g, s) {
  const list = packets.filter(e => seen(e) && shows(e))
  const every = Math.ceil(list.length / mostDrawn)
  const dense = Math.min(1, 900 / Math.max(list.length / every, 1)) // many lines at once are pale
  g.lineWidth = 0.7
  for (let i = 0; i < list.length; i += every) {
    const e = list[i]
    g.strokeStyle = e.lost ? '#d93025' : e.groups.length === 1 ? hue(e.groups[0]) : css('--dim')
    g.globalAlpha = Math.max((e.kind === 'beat' ? 0.4 : 0.8) * dense, 0.06)
    if (e.lost) g.setLineDash([3, 3])
    line(g, xOf(e.at, s.width), s.wire(e.node), xOf(e.to, s.width), s.wire(e.peer))
    if (e.lost) g.setLineDash([])
  }
  g.globalAlpha = 1
  g.lineWidth = 1
  return every > 1 ? ' · one of ' + every + ' of ' + list.length + ' packets drawn; zoom in for all' : ''
}
function drawMarks(g, s) {
  g.textAlign = 'center'
  g.font = '12px system-ui, sans-serif'
  for (const e of marks) {
    if (!seen(e) || !shows(e)) continue
    const [sign, colour] = signs[e.kind] || ['·', '--ink']
    const bad = e.text.startsWith('VIOLATED') || e.text.startsWith('check: VIOLATED')
    g.fillStyle = bad ? css('--bad') : e.kind === 'election' ? groupColour(e.groups.length ? e.groups[0] : -1)
      : colour ? css(colour) : signColour[e.kind]
    g.fillText(bad ? '✖' : sign, xOf(e.at, s.width), s.wire(e.node) + (e.kind === 'election' ? 12 : 4))
  }
  g.textAlign = 'left'
}
function drawVerdict(g, s) {
  for (const e of verdictCalls) {
    if (!seen(e)) continue
    const a = xOf(e.at, s.width) - 4, b = xOf(e.to, s.width) + 4
    g.fillStyle = '#d9302522'
    g.fillRect(a, 0, b - a, s.height)
    g.fillStyle = css('--bad')
    g.fillRect(a, 28, b - a, 5)
  }
}
function drawChosen(g, s) {
  if (!chosen) return
  const p = place(chosen, s)
  if (!p) return
  g.strokeStyle = css('--ink')
  g.lineWidth = 1.5
  if (chosen.type === 'packet') line(g, xOf(chosen.at, s.width), s.wire(chosen.node), xOf(chosen.to, s.width),
    s.wire(chosen.peer))
  g.beginPath()
  g.arc(p.x, p.y, 8, 0, 7)
  g.stroke()
  g.lineWidth = 1
}
function axis(g, width) {
  const span = view.to - view.from
  const step = [1, 2, 5].flatMap(m => Array.from({length: 12}, (_, i) => m * 10 ** i)).sort((a, b) => a - b)
    .find(st => span / st < 12) || span
  g.fillStyle = css('--dim')
  g.strokeStyle = css('--rule')
  g.font = '10px system-ui, sans-serif'
  for (let t = Math.ceil(view.from / step) * step; t < view.to; t += step) {
    const x = xOf(t, width)
    line(g, x, 0, x, 6)
    g.fillText(step >= 1e9 ? t / 1e9 + ' s' : step >= 1e6 ? (t / 1e6).toFixed(0) + ' ms' : (t / 1e3).toFixed(0) + ' µs',
      x + 2, 9)
  }
}

function drawLines() {
  const {g, width, height} = prepare($('lines'), 130)
  const list = D.lines.filter(lineShows)
  let low = Infinity, high = 0
  for (const l of list) for (let i = 0; i < l.at.length; i++) {
    if (l.at[i] >= view.to || i + 1 < l.at.length && l.at[i + 1] < view.from) continue
    low = Math.min(low, l.values[i])
    high = Math.max(high, l.values[i])
  }
  if (low > high) low = 0
  high = Math.max(high, low + 1)
  const y = v => height - 8 - (v - low) / (high - low) * (height - 20)
  g.fillStyle = css('--dim')
  g.fillText('offset', 6, 12)
  g.fillText(String(high), 6, 26)
  g.fillText(String(low), 6, height - 6)
  g.fillText('— high watermark', 6, 60, label - 10)
  g.fillText('┄ cursor', 6, 76)
  g.save()
  g.beginPath()
  g.rect(label, 0, width - label, height)
  g.clip()
  lineShape = {list, y, width}
  for (const l of list) {
    g.strokeStyle = l.kind === 'cursor' ? cursorColour(l) : hue(l.group)
    g.globalAlpha = l.kind === 'cursor' ? 1 : 0.7
    g.setLineDash(l.kind === 'cursor' ? [5, 3] : [])
    g.beginPath()
    for (let i = 0; i < l.at.length; i++) {
      const x = xOf(l.at[i], width)
      if (i === 0) g.moveTo(x, y(l.values[i]))
      else {
        g.lineTo(x, y(l.values[i - 1]))
        g.lineTo(x, y(l.values[i]))
      }
    }
    if (l.at.length) g.lineTo(xOf(D.end, width), y(l.values[l.values.length - 1]))
    g.stroke()
  }
  g.setLineDash([])
  g.globalAlpha = 1
  g.strokeStyle = css('--ink')
  line(g, xOf(view.at, width), 0, xOf(view.at, width), height)
  g.restore()
}
let lineShape = null
// A cursor has its partition's colour.
const cursorColour = l => {
  const topic = l.name.slice(0, l.name.indexOf('/')), p = l.name.slice(l.name.lastIndexOf(' ') + 1)
  const g = D.groups.indexOf(topic + '/' + p)
  return hue(g < 0 ? l.group : g)
}
const valueAt = (l, t) => {
  let a = 0, b = l.at.length
  while (a < b) {
    const m = (a + b) >> 1
    if (l.at[m] <= t) a = m + 1
    else b = m
  }
  return a ? l.values[a - 1] : null
}

function drawOverview() {
  const {g, width, height} = prepare($('overview'), 46)
  const x = t => label + t / Math.max(D.end, 1) * (width - label - gutter)
  const most = Math.max(1, ...D.bars.sent)
  g.fillStyle = css('--dim')
  g.fillText('whole run', 6, 18)
  g.fillText('(packet rate)', 6, 32)
  D.bars.sent.forEach((n, i) => {
    const a = x(i * D.bars.width), w = Math.max(x((i + 1) * D.bars.width) - a - 0.5, 0.5)
    g.fillStyle = css('--rule')
    g.fillRect(a, height - n / most * (height - 8), w, n / most * (height - 8))
    g.fillStyle = '#d93025'
    g.fillRect(a, height - D.bars.lost[i] / most * (height - 8), w, D.bars.lost[i] / most * (height - 8))
  })
  for (const m of marks) {
    if (m.kind !== 'crash' && !m.text.includes('VIOLATED')) continue
    g.fillStyle = css('--bad')
    g.fillRect(x(m.at) - 0.5, 0, 1.5, m.kind === 'crash' ? 7 : height)
  }
  g.fillStyle = '#2f7ed833'
  g.fillRect(x(view.from), 0, Math.max(x(view.to) - x(view.from), 2), height)
}

// ---- the moment -------------------------------------------------------------
function showState() {
  $('moment').textContent = seconds(view.at)
  const rows = D.nodes.map((n, i) => {
    const l = lives[i].find(l => l.at <= view.at && (l.to === null || view.at < l.to))
    const led = leads.filter(e => e.node === i && e.at <= view.at && (view.at < e.to || e.to === D.end))
      .map(e => D.groups[e.groups[0]] + ' (term ' + e.term + ')')
    return [n, l ? l.was : 'down', led.length ? 'leads ' + led.join(', ') : '']
  })
  for (const kind of ['high watermark', 'cursor']) {
    const values = new Map()
    for (const l of D.lines) {
      const v = l.kind === kind && lineShows(l) ? valueAt(l, view.at) : null
      if (v !== null) values.set(l.name, Math.max(v, values.get(l.name) || 0))
    }
    for (const [name, v] of values) rows.push([kind, name, String(v)])
  }
  const table = $('state')
  table.replaceChildren(...rows.map(r => {
    const tr = document.createElement('tr')
    tr.append(...r.map(text => Object.assign(document.createElement('td'), {textContent: text})))
    return tr
  }))
  let now = null
  for (const li of $('marks').children) {
    li.classList.remove('now')
    if (Number(li.dataset.at) <= view.at) now = li
  }
  if (now) {
    now.classList.add('now')
    $('marks').scrollTop = now.offsetTop - $('marks').offsetTop - 80
  }
}
const mostMarks = 2000
function listMarks() {
  const list = marks.filter(shows).slice(0, mostMarks)
  $('marks').replaceChildren(...list.map(e => {
    const li = document.createElement('li')
    li.dataset.at = e.at
    li.textContent = (e.at / 1e9).toFixed(6).padStart(11) + '  ' + (e.node < 0 ? '' : D.nodes[e.node]).padEnd(4) +
      e.kind.padEnd(9) + e.text
    li.onclick = () => choose(e, true)
    return li
  }))
}

// ---- choosing ---------------------------------------------------------------
const place = (e, s) => {
  s = s || shape
  const mid = t => xOf(Math.min(Math.max(t, view.from), view.to), s.width)
  switch (e.type) {
    case 'mark': return {x: xOf(e.at, s.width), y: s.wire(e.node) + (e.kind === 'election' ? 8 : 0)}
    case 'call': return {x: (mid(e.at) + mid(e.to)) / 2, y: s.callY(e.node, e.row) + 2.5}
    case 'lead': return {x: (mid(e.at) + mid(e.to)) / 2, y: s.leadY(e.node, e.groups[0]) + 2}
    case 'verdict': return {x: (mid(e.at) + mid(e.to)) / 2, y: 30}
  }
  return {x: (xOf(e.at, s.width) + xOf(e.to, s.width)) / 2, y: (s.wire(e.node) + s.wire(e.peer)) / 2}
}
function details(e) {
  const node = i => i < 0 ? '' : D.nodes[i]
  const rows = [['what', e.type + ' ' + e.kind]]
  if (e.type === 'packet') rows.push(['way', node(e.node) + ' to ' + node(e.peer) + (e.lost ? ', LOST' : '')])
  else if (e.node >= 0) rows.push(['node', node(e.node)])
  rows.push(['from', seconds(e.at)])
  if (e.to !== e.at) rows.push(['to', seconds(e.to) + ' (' + ((e.to - e.at) / 1e6).toFixed(3) + ' ms)'])
  if (e.client) rows.push(['client', e.client], ['outcome', e.outcome + (e.answer ? ': ' + e.answer : '')])
  if (e.groups && e.groups.length) rows.push(['groups', e.groups.map(g => D.groups[g]).join(', ')])
  rows.push(['text', e.text.replaceAll(' · ', '\n          ')])
  return rows.map(r => r[0].padEnd(10) + r[1]).join('\n')
}
function choose(e, move) {
  chosen = e
  $('details').textContent = e ? details(e) : ''
  if (e) view.at = Math.min(Math.max(e.at, 0), D.end)
  if (e && move && !(e.at >= view.from && e.at < view.to)) {
    const span = view.to - view.from
    see(e.at - span / 2, e.at + span / 2)
  }
  draw()
}
const toLine = (px, py, ax, ay, bx, by) => {
  const dx = bx - ax, dy = by - ay, n = dx * dx + dy * dy
  const k = n ? Math.max(0, Math.min(1, ((px - ax) * dx + (py - ay) * dy) / n)) : 0
  return Math.hypot(px - ax - k * dx, py - ay - k * dy)
}
// What lies under a point: marks before calls, calls before packets.
function under(x, y) {
  const s = shape
  let best = null, near = 9
  const take = (e, d) => { if (d < near) { near = d; best = e } }
  for (const e of marks) if (seen(e) && shows(e)) {
    const p = place(e)
    take(e, Math.hypot(p.x - x, p.y - y))
  }
  if (best) return best
  near = 3
  for (const e of [...calls, ...leads, ...verdictCalls]) if (seen(e) && (e.type === 'verdict' || shows(e))) {
    const a = xOf(e.at, s.width), b = Math.max(xOf(e.to, s.width), a + 1.5), p = place(e)
    const length = (b - a) / (b - a + s.width) // below 1: of overlapping bars, the shortest wins
    if (Math.abs(y - p.y) <= 3) take(e, (x < a ? a - x : x > b ? x - b : 0) + length)
  }
  if (best) return best
  near = 5
  for (const e of packets) if (seen(e) && shows(e))
    take(e, toLine(x, y, xOf(e.at, s.width), s.wire(e.node), xOf(e.to, s.width), s.wire(e.peer)))
  return best
}

// ---- moving -----------------------------------------------------------------
function see(from, to) {
  const span = Math.min(Math.max(to - from, 1000), Math.max(D.end, 1))
  from = Math.min(Math.max(from, 0), Math.max(D.end, 1) - span)
  view.from = from
  view.to = from + span
}
const zoom = (factor, t) => {
  see(t - (t - view.from) * factor, t + (view.to - t) * factor)
  draw()
}
let waiting = false
function draw() {
  if (waiting) return
  waiting = true
  requestAnimationFrame(() => { waiting = false; drawNow() })
}
function drawNow() {
  drawOverview()
  drawLanes()
  drawLines()
  showState()
  $('scrub').value = String(Math.round(view.at / Math.max(D.end, 1) * 100000))
}
function drags(canvas, click) {
  let down = null
  canvas.onpointerdown = ev => {
    down = {x: ev.offsetX, y: ev.offsetY, from: view.from, to: view.to, moved: false}
    try { canvas.setPointerCapture(ev.pointerId) } catch { /* a made-up event has no pointer */ }
  }
  canvas.onpointermove = ev => {
    if (!down || Math.abs(ev.offsetX - down.x) < 4 && !down.moved) return
    down.moved = true
    const by = (ev.offsetX - down.x) / (canvas.clientWidth - label - gutter) * (down.to - down.from)
    see(down.from - by, down.to - by)
    draw()
  }
  canvas.onpointerup = ev => {
    if (down && !down.moved) click(ev.offsetX, ev.offsetY)
    down = null
  }
  canvas.addEventListener('wheel', ev => {
    ev.preventDefault()
    zoom(ev.deltaY > 0 ? 1.25 : 0.8, tOf(Math.max(ev.offsetX, label), canvas.clientWidth))
  }, {passive: false})
}
drags($('lanes'), (x, y) => {
  const e = under(x, y)
  if (e) choose(e)
  else if (x > label) { view.at = tOf(x, shape.width); draw() }
})
$('lanes').addEventListener('mousemove', ev => {
  const e = ev.buttons ? null : under(ev.offsetX, ev.offsetY)
  $('lanes').title = e ? details(e) : ''
})
drags($('lines'), (x, y) => {
  let best = null, near = 12
  const t = tOf(x, lineShape.width)
  for (const l of lineShape.list) {
    const v = valueAt(l, t)
    if (v !== null && Math.abs(lineShape.y(v) - y) < near) { near = Math.abs(lineShape.y(v) - y); best = [l, v] }
  }
  view.at = t
  if (best) $('details').textContent = best[0].kind + ' of ' + best[0].name +
    (best[0].node >= 0 ? ' at ' + D.nodes[best[0].node] : '') + '\n' + seconds(t) + '  ' + best[1]
  draw()
})
{ // the overview: drag chooses a part, a click moves there
  const c = $('overview'), t = x => Math.max(0, (x - label) / (c.clientWidth - label - gutter)) * D.end
  let down = null
  c.onpointerdown = ev => { down = ev.offsetX }
  c.onpointerup = ev => {
    if (down === null) return
    const a = t(Math.min(down, ev.offsetX)), b = t(Math.max(down, ev.offsetX)), span = view.to - view.from
    if (Math.abs(ev.offsetX - down) > 4) see(a, b)
    else see(a - span / 2, a + span / 2)
    down = null
    draw()
  }
}
$('scrub').oninput = () => {
  view.at = Number($('scrub').value) / 100000 * D.end
  const span = view.to - view.from
  if (view.at < view.from || view.at > view.to) see(view.at - span / 2, view.at + span / 2)
  draw()
}
$('in').onclick = () => zoom(0.5, (view.from + view.to) / 2)
$('out').onclick = () => zoom(2, (view.from + view.to) / 2)
$('all').onclick = () => { see(0, D.end); draw() }
function next(by) {
  if (!chosen) return
  const list = {mark: marks, call: calls, packet: packets, lead: leads, verdict: verdictCalls}[chosen.type]
  let i = list.indexOf(chosen) + by
  while (list[i] && !shows(list[i])) i += by
  if (list[i]) choose(list[i], true)
}
document.addEventListener('keydown', ev => {
  if (ev.target instanceof HTMLInputElement || ev.target instanceof HTMLSelectElement) return
  const span = view.to - view.from
  const act = {'+': () => zoom(0.5, view.at), '-': () => zoom(2, view.at), '0': () => $('all').click(),
    n: () => next(1), p: () => next(-1),
    ArrowLeft: () => { see(view.from - span / 5, view.to - span / 5); draw() },
    ArrowRight: () => { see(view.from + span / 5, view.to + span / 5); draw() }}[ev.key]
  if (act) { ev.preventDefault(); act() }
})

// ---- the head ---------------------------------------------------------------
$('title').textContent = D.title
$('verdict').textContent = D.exit + (D.why ? ': ' + D.why : '') + (D.claims ? ' · ' + D.claims : '')
$('verdict').classList.toggle('failed', !D.passed)
$('left').textContent = D.left.length ? 'This page shows ' + D.left.join(', ') + '; the bars above count all packets.' : ''
$('options').textContent = D.options
let k = 0
for (const f of D.failures) {
  if (!f.calls.length && D.why.includes(f.detail)) continue // the banner already says it
  const div = document.createElement('div'), b = document.createElement('b')
  b.textContent = f.name
  div.append(b, ' ' + f.detail)
  for (const c of f.calls) {
    const e = verdictCalls[k++], button = document.createElement('button')
    button.textContent = seconds(c.from) + '  ' + c.text
    button.onclick = () => choose(e, true)
    div.append(button)
  }
  $('failures').append(div)
}
const fill = (select, names, set) => {
  const option = (text, value) => Object.assign(document.createElement('option'), {textContent: text, value})
  select.append(option('all', '-1'), ...names.map((n, i) => option(n, String(i))))
  select.onchange = () => { set(Number(select.value)); listMarks(); draw() }
}
fill($('group'), D.groups, g => { filter.group = g })
fill($('node'), D.nodes, n => { filter.node = n })
const element = (tag, ...children) => {
  const e = document.createElement(tag)
  e.append(...children)
  return e
}
const toggle = (key, text) => {
  const box = Object.assign(element('input'), {type: 'checkbox', name: key, checked: !off.has(key)})
  box.onchange = () => {
    box.checked ? off.delete(key) : off.add(key)
    $('packet-kinds').hidden = off.has('packet')
    listMarks()
    draw()
  }
  return element('label', box, text)
}
$('kinds').append(toggle('mark', 'Faults'), toggle('lead', 'Leaders'), toggle('call', 'Requests'),
  toggle('packet', 'Packets'))
const packetNames = {asks: 'request', answers: 'response', beat: 'heartbeat', hello: 'handshake', raft: 'other raft'}
$('packet-kinds').append(...packetKinds.map(kind => toggle('packet ' + kind, packetNames[kind] || kind)),
  "Packets have their group's color. Lost ones are dashed and red.")

const legendItem = (symbol, color, text) => {
  const icon = element('i', symbol)
  icon.style.color = color
  return element('span', icon, text)
}
const markNames = {crash: 'crash', start: 'start', pause: 'pause', resume: 'resume', network: 'network or slow disk',
  clock: 'clock', notice: 'disk fault or log', client: 'client', election: 'election', phase: 'phase'}
const maxLegendGroups = 16
for (const [title, items] of Object.entries({
  Nodes: [...Object.entries(stateColor).map(([state, color]) => legendItem(state === 'up' ? '▬' : '█', color, state)),
    ...Object.entries(markNames).filter(([kind]) => marks.some(m => m.kind === kind)).map(([kind, name]) =>
      legendItem(signs[kind][0], signColour[kind] || 'var(' + (signs[kind][1] || '--dim') + ')', name))],
  'Leader of': [...D.groups.slice(0, maxLegendGroups).map((name, g) => legendItem('▬', hue(g), name)),
    D.groups.length > maxLegendGroups ? 'and ' + (D.groups.length - maxLegendGroups) + ' more' : ''],
  Requests: [...Object.entries({ok: 'succeeded', refused: 'rejected', unknown: 'outcome unknown', open: 'still open'})
    .map(([outcome, name]) => legendItem('▬', outcomeColour[outcome], name)),
    D.passed ? '' : legendItem('█', 'var(--bad)', 'violation')],
})) $('legend').append(element('dt', title), element('dd', ...items))

// Zooms to the first violation, with some time around it. A run that got stuck has none and shows its end.
function showViolation() {
  const involved = D.brokenAt >= 0 ? verdictCalls.slice(-1)
    : verdictCalls.filter(e => e.kind === verdictCalls[0].kind)
  const times = involved.length ? involved.map(e => e.at) : [D.end]
  see(Math.min(...times) - 2e9, Math.max(...times) + 1e9)
  view.at = times[0]
  if (involved.length) choose(involved[0])
  else draw()
}
$('violation').hidden = D.passed
$('violation').onclick = showViolation
$('find').oninput = () => { filter.find = $('find').value; listMarks(); draw() }
window.addEventListener('resize', draw)
view.at = D.end
if (!D.passed) showViolation()
listMarks()
drawNow()
// For whoever drives the page: its events, and where on the page one is drawn.
window.tapedeck = {events, view, choose, drawNow, place: id => {
  const p = place(events[id]), r = $('lanes').getBoundingClientRect()
  return {x: r.left + p.x, y: r.top + p.y}
}}
})()
