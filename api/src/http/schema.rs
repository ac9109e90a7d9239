//! Message types of the routes, from the descriptors of the gRPC schema.

use std::error::Error;

use prost_reflect::{DescriptorPool, Kind, MessageDescriptor, MethodDescriptor};
use services::methods::Method;

use super::routes::{ROUTES, Route};

/// Why the schema cannot be served as JSON.
pub(crate) type SchemaError = Box<dyn Error + Send + Sync>;

/// A route with its method and message types.
pub(super) struct Bound {
    pub(super) route: &'static Route,
    pub(super) method: &'static Method,
    pub(super) descriptor: MethodDescriptor,
    pub(super) input: MessageDescriptor,
    pub(super) output: MessageDescriptor,
}

/// All public and admin messages.
pub(crate) fn pool() -> Result<DescriptorPool, SchemaError> {
    let mut pool = DescriptorPool::decode(proto::PUBLIC_DESCRIPTORS)?;
    pool.decode_file_descriptor_set(proto::ADMIN_DESCRIPTORS)?;
    Ok(pool)
}

/// The method with this gRPC path.
pub(crate) fn find_method(pool: &DescriptorPool, path: &str) -> Option<MethodDescriptor> {
    let (service, name) = path.trim_start_matches('/').split_once('/')?;
    pool.get_service_by_name(service)?.methods().find(|method| method.name() == name)
}

pub(super) fn bind_all() -> Result<Vec<Bound>, SchemaError> {
    let pool = pool()?;
    let bind = |route: &'static Route| {
        let descriptor = find_method(&pool, route.method)?;
        let (input, output) = (descriptor.input(), descriptor.output());
        Some(Bound { route, method: Method::of(route.method)?, descriptor, input, output })
    };
    let missing = |route: &Route| format!("the schema has no {}", route.method).into();
    ROUTES.iter().map(|route| bind(route).ok_or_else(|| missing(route))).collect()
}

/// The messages and all messages that they contain.
pub(super) fn reachable<'a>(
    from: impl IntoIterator<Item = &'a MessageDescriptor>,
) -> Vec<MessageDescriptor> {
    let mut found: Vec<MessageDescriptor> = from.into_iter().cloned().collect();
    let mut next = 0;
    while let Some(message) = found.get(next).cloned() {
        for field in message.fields() {
            if let Kind::Message(part) = field.kind()
                && !found.contains(&part)
            {
                found.push(part);
            }
        }
        next += 1;
    }
    found
}
