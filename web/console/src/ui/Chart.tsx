import { useEffect, useRef, useState } from "react";
import uPlot from "uplot";
import type { Sample } from "../data/queries";
import { compact, none, time } from "../format";

const height = 170;
// These colors suit both the light and the dark theme.
const axis: uPlot.Axis = {
  stroke: "#7d8598",
  font: "11px Inter, sans-serif",
  ticks: { show: false },
  grid: { stroke: "#7d859826", width: 1 },
};

function timeLabel(ms: number, stepMs: number): string {
  const text = time(new Date(ms));
  return stepMs >= 12 * 3_600_000 ? text.slice(5, 16) : text.slice(11, stepMs < 60_000 ? 19 : 16);
}

/** A time series, with the latest value or the one under the pointer as text. */
export function Chart({ samples, unit }: { samples: Sample[]; unit: string }) {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const [hovered, setHovered] = useState<number | null>();
  useEffect(() => {
    const element = container.current!;
    const options: uPlot.Options = {
      width: element.clientWidth,
      height,
      ms: 1,
      padding: [12, 32, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false } },
      scales: {
        x: {
          range: ({ data: [times] }) => {
            const last = times[times.length - 1] ?? Date.now();
            return [Math.min(times[0] ?? last, last - 30_000), last];
          },
        },
        y: { range: (_, __, max) => [0, (max || 4) * 1.15] },
      },
      axes: [
        {
          ...axis,
          size: 28,
          space: 100,
          grid: { show: false },
          values: (_, ticks, _axis, _space, step) => ticks.map((ms) => timeLabel(ms, step)),
        },
        { ...axis, size: 56, values: (_, ticks) => ticks.map(compact) },
      ],
      series: [
        {},
        { stroke: "#6d66f0", fill: "#6d66f022", width: 2, points: { show: ({ data }) => data[0].length < 3 } },
      ],
      hooks: { setCursor: [({ cursor }) => setHovered(cursor.idx)] },
    };
    const chart = (plot.current = new uPlot(options, [[], []], element));
    const observer = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, []);
  useEffect(() => plot.current?.setData([samples.map(([x]) => x), samples.map(([, y]) => y)]), [samples]);

  const [at, value] = samples.at(hovered ?? -1) ?? [NaN, null];
  return (
    <figure className="chart">
      <figcaption>
        <strong>{value === null ? none : compact(value)}</strong>{" "}
        {value === 1 ? unit.replace("messages", "message") : unit} at {time(new Date(at))}
        {samples.some(([, y]) => y !== null) && (
          <span>Peak {compact(Math.max(...samples.map(([, y]) => y ?? 0)))}</span>
        )}
      </figcaption>
      <div ref={container} aria-hidden />
    </figure>
  );
}
