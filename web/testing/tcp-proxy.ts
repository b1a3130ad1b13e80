import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";

/** A TCP load balancer on loopback with one backend. It passes TLS through. */
export class TcpProxy {
  url = "";
  readonly #server = createServer((socket) => this.#forward(socket));
  readonly #sockets = new Set<Socket>();
  readonly #target: URL;

  private constructor(target: string) {
    this.#target = new URL(target);
  }

  static async to(target: string): Promise<TcpProxy> {
    const proxy = new TcpProxy(target);
    await once(proxy.#server.listen(0, "127.0.0.1"), "listening");
    proxy.url = `${proxy.#target.protocol}//127.0.0.1:${(proxy.#server.address() as AddressInfo).port}`;
    return proxy;
  }

  /** Drops all further data of the open connections, and does not close them. New connections work. */
  silence(): void {
    for (const socket of this.#sockets) socket.unpipe().resume();
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #forward(client: Socket): void {
    const backend = connect(Number(this.#target.port), this.#target.hostname);
    for (const socket of [client, backend]) {
      this.#sockets.add(socket);
      socket.on("error", () => socket.destroy());
    }
    client.pipe(backend).pipe(client);
  }
}
