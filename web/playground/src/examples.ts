function titled(files: Record<string, string>) {
  return Object.entries(files).map(([path, text]) => ({
    title: path
      .replace(/^.*\/|\.txt$/g, "")
      .replaceAll("_", " ")
      .replace(/^./, (first) => first.toUpperCase()),
    text,
  }));
}

/** Example scenarios by group. */
export const examples = {
  Introduction: titled(
    import.meta.glob<string>("../examples/*.txt", { query: "?raw", import: "default", eager: true }),
  ),
  "Tapedeck's test suite": titled(
    import.meta.glob<string>(["../../../scenarios/*/*.txt", "!../../../scenarios/bugs/*"], {
      query: "?raw",
      import: "default",
      eager: true,
    }),
  ),
};
