// The generated request, response and service types.
export * from "./gen/tapedeck/v1/admin_pb.js";
export * from "./gen/tapedeck/v1/alarm_pb.js";
export * from "./gen/tapedeck/v1/auth_pb.js";
export * from "./gen/tapedeck/v1/cluster_pb.js";
export * from "./gen/tapedeck/v1/dead_letter_pb.js";
export * from "./gen/tapedeck/v1/delivery_pb.js";
export * from "./gen/tapedeck/v1/group_pb.js";
export * from "./gen/tapedeck/v1/pubsub_pb.js";
export * from "./gen/tapedeck/v1/push_pb.js";
export * from "./gen/tapedeck/v1/recovery_pb.js";
export * from "./gen/tapedeck/v1/redrive_pb.js";
export * from "./gen/tapedeck/v1/schedule_pb.js";
export * from "./gen/tapedeck/v1/tail_pb.js";
export * from "./gen/tapedeck/v1/types_pb.js";
