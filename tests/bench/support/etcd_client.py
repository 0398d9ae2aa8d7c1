"""Writes to etcd over one gRPC connection. etcd's JSON gateway would cost more CPU than the writes themselves."""

import functools
import socket
import time
from collections.abc import Iterable
from dataclasses import dataclass
from typing import NamedTuple

DATA, HEADERS, RST_STREAM, SETTINGS, PING, WINDOW_UPDATE = 0, 1, 3, 4, 6, 8
END_STREAM = ACK = 1
END_HEADERS = 4
INITIAL_WINDOW_SIZE = 4
DEFAULT_WINDOW = 2**16 - 1
MAX_FRAME = 2**14

# More would delay etcd's heartbeats on a small machine.
MAX_STREAMS = 500
MAX_BYTES_IN_FLIGHT = 1_000_000
MAX_ATTEMPTS = 10


class Request(NamedTuple):
    method: str
    message: bytes


def encode_varint(value: int) -> bytes:
    encoded = bytearray()
    while value >= 128:
        encoded.append(value & 127 | 128)
        value >>= 7
    encoded.append(value)
    return bytes(encoded)


def encode_field(number: int, value: bytes | int) -> bytes:
    """Encodes a protobuf field whose number is below 16."""
    if isinstance(value, int):
        return bytes([number << 3]) + encode_varint(value)
    return bytes([number << 3 | 2]) + encode_varint(len(value)) + value


def build_put(key: bytes, value: bytes, lease: int = 0) -> Request:
    message = encode_field(1, key) + encode_field(2, value)
    if lease:
        message += encode_field(3, lease)
    return Request("KV/Put", message)


def build_transaction(puts: Iterable[Request]) -> Request:
    return Request("KV/Txn", b"".join(encode_field(2, encode_field(2, put.message)) for put in puts))


def build_prefix_deletion(prefix: bytes) -> Request:
    end = prefix[:-1] + bytes([prefix[-1] + 1])
    return Request("KV/DeleteRange", encode_field(1, prefix) + encode_field(2, end))


def build_lease_grant(lease: int, seconds: int) -> Request:
    return Request("Lease/LeaseGrant", encode_field(1, seconds) + encode_field(2, lease))


def encode_frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload


@functools.cache
def encode_headers(method: str) -> bytes:
    fields = {
        ":method": "POST",
        ":scheme": "http",
        ":path": f"/etcdserverpb.{method}",
        ":authority": "etcd",
        "content-type": "application/grpc",
    }
    return "".join(f"\0{len(name):c}{name}{len(value):c}{value}" for name, value in fields.items()).encode()


@dataclass
class Stream:
    request: Request
    unsent: bytes
    # Relative to the initial window, which the server changes at any time.
    credit: int = 0
    has_response: bool = False


class Client:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=120)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.received = b""
        self.outgoing = bytearray(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.outgoing += encode_frame(SETTINGS, 0, 0, b"")
        self.outgoing += encode_frame(WINDOW_UPDATE, 0, 0, (2**31 - 2**16).to_bytes(4, "big"))

        self.window = DEFAULT_WINDOW
        self.initial_stream_window = DEFAULT_WINDOW
        self.streams: dict[int, Stream] = {}
        self.next_stream = 1
        self.bytes_in_flight = 0
        self.rejected: list[Request] = []

    def close(self) -> None:
        self.socket.close()

    def send(self, requests: Iterable[Request]) -> None:
        """Returns once all are acknowledged, in any order. Repeats those that fail, as they do in an election."""
        for _ in range(MAX_ATTEMPTS):
            self.rejected = []
            for request in requests:
                while len(self.streams) >= MAX_STREAMS or self.bytes_in_flight >= MAX_BYTES_IN_FLIGHT:
                    self.exchange_frames()
                self.open_stream(request)
            while self.streams:
                self.exchange_frames()

            if not self.rejected:
                return
            requests = self.rejected
            time.sleep(1)

        raise ConnectionError(f"etcd rejected {self.rejected[0].method} {MAX_ATTEMPTS} times")

    def open_stream(self, request: Request) -> None:
        body = b"\0" + len(request.message).to_bytes(4, "big") + request.message
        self.streams[self.next_stream] = Stream(request, body)
        self.outgoing += encode_frame(HEADERS, END_HEADERS, self.next_stream, encode_headers(request.method))
        self.next_stream += 2
        self.bytes_in_flight += len(request.message)

    def close_stream(self, number: int) -> None:
        stream = self.streams.pop(number)
        self.bytes_in_flight -= len(stream.request.message)

        # An error has only trailers, so the status needs no HPACK decoder.
        if not stream.has_response:
            self.rejected.append(stream.request)

    def queue_data(self, number: int, stream: Stream) -> None:
        while stream.unsent:
            size = min(len(stream.unsent), MAX_FRAME, self.window, self.initial_stream_window + stream.credit)
            if size <= 0:
                return

            payload, stream.unsent = stream.unsent[:size], stream.unsent[size:]
            self.outgoing += encode_frame(DATA, 0 if stream.unsent else END_STREAM, number, payload)
            self.window -= size
            stream.credit -= size

    def exchange_frames(self) -> None:
        for number, stream in self.streams.items():
            if stream.unsent:
                self.queue_data(number, stream)
        self.socket.sendall(self.outgoing)
        self.outgoing.clear()

        chunk = self.socket.recv(1 << 20)
        if not chunk:
            raise ConnectionError("etcd has closed the connection")

        data = self.received + chunk
        offset = 0
        while len(data) >= (end := offset + 9 + int.from_bytes(data[offset : offset + 3], "big")):
            number = int.from_bytes(data[offset + 5 : offset + 9], "big")
            kind, flags, payload = data[offset + 3], data[offset + 4], data[offset + 9 : end]
            if number == 0:
                self.handle_connection_frame(kind, flags, payload)
            elif number in self.streams:
                self.handle_stream_frame(number, kind, flags, payload)
            offset = end
        self.received = data[offset:]

    def handle_connection_frame(self, kind: int, flags: int, payload: bytes) -> None:
        if kind == WINDOW_UPDATE:
            self.window += int.from_bytes(payload, "big")
        elif kind == PING and not flags & ACK:
            self.outgoing += encode_frame(PING, ACK, 0, payload)
        elif kind == SETTINGS and not flags & ACK:
            for start in range(0, len(payload), 6):
                if int.from_bytes(payload[start : start + 2], "big") == INITIAL_WINDOW_SIZE:
                    self.initial_stream_window = int.from_bytes(payload[start + 2 : start + 6], "big")
            self.outgoing += encode_frame(SETTINGS, ACK, 0, b"")

    def handle_stream_frame(self, number: int, kind: int, flags: int, payload: bytes) -> None:
        if kind == DATA:
            self.streams[number].has_response = True
        elif kind == WINDOW_UPDATE:
            self.streams[number].credit += int.from_bytes(payload, "big")
        elif kind == RST_STREAM or (kind == HEADERS and flags & END_STREAM):
            self.close_stream(number)
