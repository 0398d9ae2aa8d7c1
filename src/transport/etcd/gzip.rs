//! gRPC compression, which etcd supports from 3.5 on. `etcd-client` has no option for it, so the channel adds it.

use http::HeaderValue;
use http_body_util::BodyExt;
use tonic::body::Body;

use crate::transport::compression::Codec;

const ENCODING: &str = "grpc-encoding";
const GZIP: &str = "gzip";
/// A message begins with a flag for compression and its length.
const HEADER_BYTES: usize = 5;
/// tonic rejects longer messages. Those of a snapshot have 32 KiB.
const MAX_MESSAGE_BYTES: u32 = 4 << 20;

/// etcd compresses a response with the encoding that the request declares. The request need not use it.
pub(super) fn request_compression(request: &mut http::Request<Body>) {
    for name in [ENCODING, "grpc-accept-encoding"] {
        request.headers_mut().insert(name, HeaderValue::from_static(GZIP));
    }
}

pub(super) fn decompress_response(mut response: http::Response<Body>) -> http::Response<Body> {
    if response.headers().get(ENCODING).is_none_or(|encoding| encoding != GZIP) {
        return response;
    }
    response.headers_mut().remove(ENCODING);
    let mut pending = Vec::new();
    response.map(|body| {
        Body::new(body.map_frame(move |frame| frame.map_data(|data| decompress_messages(&mut pending, &data).into())))
    })
}

/// Returns the messages that `data` completes. An invalid one is passed on unchanged, and tonic rejects it.
fn decompress_messages(pending: &mut Vec<u8>, data: &[u8]) -> Vec<u8> {
    pending.extend_from_slice(data);
    let mut output = Vec::new();
    while let Some(&[flag, ref length @ ..]) = pending.first_chunk::<HEADER_BYTES>() {
        let end = HEADER_BYTES + u32::from_be_bytes(*length).min(MAX_MESSAGE_BYTES) as usize;
        let Some(payload) = pending.get(HEADER_BYTES..end) else { break };
        if flag == 1
            && let Ok(original) = Codec::Gzip.decompress(payload, u64::from(MAX_MESSAGE_BYTES) + 1)
            && let Ok(length) = u32::try_from(original.len())
        {
            output.push(0);
            output.extend(length.to_be_bytes());
            output.extend(original);
        } else {
            output.extend_from_slice(&pending[..end]);
        }
        pending.drain(..end);
    }
    output
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(flag: u8, payload: &[u8]) -> Vec<u8> {
        [&[flag][..], &u32::try_from(payload.len()).unwrap().to_be_bytes(), payload].concat()
    }

    #[test]
    fn messages_are_decompressed_wherever_a_frame_ends() {
        let unchanged = [message(0, b"plain"), message(0, b""), message(1, b"not gzip")].concat();
        let body = [message(1, &Codec::Gzip.compress(b"page").unwrap()), unchanged.clone()].concat();
        for step in 1..=body.len() {
            let mut pending = Vec::new();
            let output: Vec<u8> = body.chunks(step).flat_map(|data| decompress_messages(&mut pending, data)).collect();
            assert_eq!(output, [message(0, b"page"), unchanged.clone()].concat(), "{step}");
        }
    }
}
