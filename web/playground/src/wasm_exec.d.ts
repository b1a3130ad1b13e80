// The build copies this file from the Go installation. It defines the global class Go.
declare module "*/wasm_exec.js";
